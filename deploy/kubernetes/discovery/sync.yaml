apiVersion: v1
kind: ServiceAccount
metadata: {name: quoll-sync}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: quoll-sync}
rules:
- {apiGroups: [""], resources: [namespaces, services], verbs: [get, list, watch]}
- {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [get, list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: quoll-sync}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: quoll-sync}
subjects: [{kind: ServiceAccount, name: quoll-sync, namespace: default}] # kustomize sets your namespace
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: quoll-sync}
spec:
  replicas: 2 # one is elected to write
  selector: {matchLabels: {app.kubernetes.io/name: quoll, app.kubernetes.io/component: sync}}
  template:
    metadata: {labels: {app.kubernetes.io/name: quoll, app.kubernetes.io/component: sync}}
    spec:
      serviceAccountName: quoll-sync
      enableServiceLinks: false
      securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
      - name: sync
        image: quoll
        args: [sync, "--zk=quoll:2181", "--http-listen=:8080"]
        ports: [{name: http, protocol: TCP, containerPort: 8080}]
        livenessProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
        readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 5}
        resources: {requests: {cpu: 50m, memory: 64Mi}, limits: {memory: 512Mi}}
        securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}

# The Services are created in the publisher's own namespace. If that is not "zookeeper", change the two lines that name it.
apiVersion: v1
kind: ServiceAccount
metadata: {name: quoll-publish}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: quoll-publish}
rules:
- {apiGroups: [""], resources: [services], verbs: [list, watch, create, patch, delete]}
- {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch, create, patch, delete]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: quoll-publish}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: quoll-publish}
subjects: [{kind: ServiceAccount, name: quoll-publish, namespace: default}] # kustomize sets your namespace
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole # a Role cannot grant watch on a Namespace
metadata: {name: quoll-publish}
rules:
- {apiGroups: [""], resources: [namespaces], resourceNames: [zookeeper], verbs: [list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: quoll-publish}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: quoll-publish}
subjects: [{kind: ServiceAccount, name: quoll-publish, namespace: default}] # kustomize sets your namespace
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: quoll-publish}
spec:
  replicas: 2 # one is elected to write
  selector: {matchLabels: {app.kubernetes.io/name: quoll, app.kubernetes.io/component: publish}}
  template:
    metadata: {labels: {app.kubernetes.io/name: quoll, app.kubernetes.io/component: publish}}
    spec:
      serviceAccountName: quoll-publish
      enableServiceLinks: false
      securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
      - name: publish
        image: quoll
        args: [publish, "--zk=quoll:2181", "--from=curator", "--to=zookeeper", "--http-listen=:8080"]
        ports: [{name: http, protocol: TCP, containerPort: 8080}]
        livenessProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
        readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 5}
        resources: {requests: {cpu: 50m, memory: 64Mi}, limits: {memory: 512Mi}}
        securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}

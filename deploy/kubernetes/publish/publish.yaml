# Generated from the Helm chart by scripts/manifests.
# If your namespace is not "zookeeper", change the two lines that name it.
apiVersion: v1
kind: ServiceAccount
metadata: {name: quoll-publish}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: quoll-publish}
rules:
- apiGroups: ['']
  resourceNames: [zookeeper]
  resources: [namespaces]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: quoll-publish}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: quoll-publish}
subjects:
- {kind: ServiceAccount, name: quoll-publish, namespace: default}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: quoll-publish}
rules:
- apiGroups: ['']
  resources: [services]
  verbs: [list, watch, create, patch, delete]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, watch, create, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: quoll-publish}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: quoll-publish}
subjects:
- {kind: ServiceAccount, name: quoll-publish}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: quoll-publish}
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/name: quoll, app.kubernetes.io/component: publish}
  template:
    metadata:
      labels: {app.kubernetes.io/component: publish, app.kubernetes.io/name: quoll}
    spec:
      containers:
      - args: [publish, '--zk=quoll:2181,quoll-peers:2181', --from=curator, --to=zookeeper, '--http-listen=:8080']
        image: quoll
        livenessProbe:
          failureThreshold: 6
          httpGet: {path: /healthz, port: http}
          periodSeconds: 10
          timeoutSeconds: 5
        name: publish
        ports:
        - {containerPort: 8080, name: http, protocol: TCP}
        readinessProbe:
          httpGet: {path: /readyz, port: http}
          periodSeconds: 5
        resources:
          limits: {memory: 512Mi}
          requests: {cpu: 50m, memory: 64Mi}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
          readOnlyRootFilesystem: true
      enableServiceLinks: false
      nodeSelector: {kubernetes.io/os: linux}
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
      serviceAccountName: quoll-publish

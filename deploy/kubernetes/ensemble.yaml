# docs/kubernetes.md describes how to deploy and change this ensemble.
apiVersion: v1
kind: ServiceAccount
metadata: {name: quoll}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: quoll}
rules:
- {apiGroups: [apps], resources: [statefulsets], resourceNames: [quoll], verbs: [get]}
- {apiGroups: [""], resources: [configmaps], resourceNames: [quoll-ensemble], verbs: [get, patch]}
- {apiGroups: [""], resources: [configmaps], verbs: [create]} # cannot be limited to a name
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: quoll}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: quoll}
subjects: [{kind: ServiceAccount, name: quoll}]
---
# For clients: servers that are ready.
apiVersion: v1
kind: Service
metadata: {name: quoll}
spec:
  selector: {app.kubernetes.io/name: quoll, app.kubernetes.io/component: server}
  ports: [{name: tcp-client, protocol: TCP, port: 2181, targetPort: client}]
---
# For the servers: they have to find each other before any of them is ready.
apiVersion: v1
kind: Service
metadata: {name: quoll-peers}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: quoll, app.kubernetes.io/component: server}
  ports:
  - {name: tcp-client, protocol: TCP, port: 2181}
  - {name: tcp-quorum, protocol: TCP, port: 2888}
  - {name: tcp-election, protocol: TCP, port: 3888}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: quoll}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app.kubernetes.io/name: quoll, app.kubernetes.io/component: server}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: quoll}
spec:
  serviceName: quoll-peers
  replicas: 3
  podManagementPolicy: Parallel # servers become ready together: the second must not wait for the first
  minReadySeconds: 5
  selector: {matchLabels: {app.kubernetes.io/name: quoll, app.kubernetes.io/component: server}}
  template:
    metadata: {labels: {app.kubernetes.io/name: quoll, app.kubernetes.io/component: server}}
    spec:
      serviceAccountName: quoll
      enableServiceLinks: false
      terminationGracePeriodSeconds: 300
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity: # losing a node with two of three servers would lose the quorum
          requiredDuringSchedulingIgnoredDuringExecution:
          - topologyKey: kubernetes.io/hostname
            labelSelector: {matchLabels: {app.kubernetes.io/name: quoll, app.kubernetes.io/component: server}}
      containers:
      - name: quoll
        image: quoll
        args: [server, --kubernetes, --data=/data]
        ports:
        - {name: client, protocol: TCP, containerPort: 2181}
        - {name: quorum, protocol: TCP, containerPort: 2888}
        - {name: election, protocol: TCP, containerPort: 3888}
        - {name: http, protocol: TCP, containerPort: 8080}
        startupProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 5, failureThreshold: 360}
        livenessProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
        readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 2}
        resources: {requests: {cpu: 250m, memory: 512Mi}, limits: {memory: 1Gi}}
        securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Gi}}}

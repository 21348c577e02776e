apiVersion: v1
kind: Service
metadata: {name: quoll-proxy}
spec:
  selector: {app.kubernetes.io/name: quoll, app.kubernetes.io/component: proxy}
  ports: [{name: tcp-db, protocol: TCP, port: 5432}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: quoll-proxy}
spec:
  replicas: 2
  selector: {matchLabels: {app.kubernetes.io/name: quoll, app.kubernetes.io/component: proxy}}
  template:
    metadata: {labels: {app.kubernetes.io/name: quoll, app.kubernetes.io/component: proxy}}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 310 # covers --drain, which is five minutes
      securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
      - name: proxy
        image: quoll
        args: [proxy, "--zk=quoll:2181", "--cluster=other", "--map=0.0.0.0:5432=db.shop:sql", "--http-listen=:8080"]
        ports: [{name: http, protocol: TCP, containerPort: 8080}]
        livenessProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
        readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 5}
        lifecycle: {preStop: {sleep: {seconds: 5}}} # until all nodes know that new connections go elsewhere
        resources: {requests: {cpu: 50m, memory: 32Mi}, limits: {memory: 256Mi}}
        securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}

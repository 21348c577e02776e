# Generated from the Helm chart by scripts/manifests.
# Set --cluster, --map and the Service's ports.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: quoll-proxy}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app.kubernetes.io/name: quoll, app.kubernetes.io/component: proxy}
---
apiVersion: v1
kind: Service
metadata: {name: quoll-proxy}
spec:
  selector: {app.kubernetes.io/name: quoll, app.kubernetes.io/component: proxy}
  ports:
  - {name: tcp-db, port: 5432, protocol: TCP, targetPort: 5432}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: quoll-proxy}
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/name: quoll, app.kubernetes.io/component: proxy}
  template:
    metadata:
      labels: {app.kubernetes.io/component: proxy, app.kubernetes.io/name: quoll}
    spec:
      automountServiceAccountToken: false
      containers:
      - args: [proxy, '--zk=quoll:2181,quoll-peers:2181', --cluster=other, '--map=*:5432=db.shop:sql', '--http-listen=:8080']
        env:
        - name: QUOLL_NODE
          valueFrom:
            fieldRef: {fieldPath: spec.nodeName}
        image: quoll
        lifecycle:
          preStop:
            sleep: {seconds: 5}
        livenessProbe:
          failureThreshold: 6
          httpGet: {path: /healthz, port: http}
          periodSeconds: 10
          timeoutSeconds: 5
        name: proxy
        ports:
        - {containerPort: 8080, name: http, protocol: TCP}
        readinessProbe:
          httpGet: {path: /readyz, port: http}
          periodSeconds: 5
        resources:
          limits: {memory: 256Mi}
          requests: {cpu: 50m, memory: 32Mi}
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
      terminationGracePeriodSeconds: 310

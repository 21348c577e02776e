# A DNS server on each node. It serves a separate zone, so that cluster.local never depends on ZooKeeper.
apiVersion: v1
kind: Service
metadata: {name: quoll-dns}
spec:
  selector: {app.kubernetes.io/name: quoll, app.kubernetes.io/component: dns}
  ports:
  - {name: dns, protocol: UDP, port: 53, targetPort: dns}
  - {name: dns-tcp, protocol: TCP, port: 53, targetPort: dns-tcp}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: quoll-dns}
spec:
  updateStrategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}
  selector: {matchLabels: {app.kubernetes.io/name: quoll, app.kubernetes.io/component: dns}}
  template:
    metadata: {labels: {app.kubernetes.io/name: quoll, app.kubernetes.io/component: dns}}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      tolerations: [{operator: Exists}]
      securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
      - name: dns
        image: quoll
        # Forward other names to the cluster's DNS, because CoreDNS does not resolve the target of an ExternalName.
        args: [dns, "--zk=quoll:2181", "--zone=quoll.internal", "--forward=/etc/resolv.conf", "--dns-listen=:1053", "--http-listen=:8080"]
        ports:
        - {name: dns, protocol: UDP, containerPort: 1053}
        - {name: dns-tcp, protocol: TCP, containerPort: 1053}
        - {name: http, protocol: TCP, containerPort: 8080}
        livenessProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
        readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 5}
        resources: {requests: {cpu: 50m, memory: 32Mi}, limits: {memory: 256Mi}}
        securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}

# Generated from the Helm chart by scripts/manifests.
# For the Prometheus Operator.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {name: quoll}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: quoll}
  podMetricsEndpoints:
  - {port: http, path: /metrics}

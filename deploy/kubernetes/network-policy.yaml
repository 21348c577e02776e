# Generated from the Helm chart by scripts/manifests.
# Only servers may reach the quorum ports. This needs a network plugin that enforces policies.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: quoll}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/component: server, app.kubernetes.io/name: quoll}
  policyTypes: [Ingress]
  ingress:
  - ports:
    - {protocol: TCP, port: quorum}
    - {protocol: TCP, port: election}
    from:
    - podSelector:
        matchLabels: {app.kubernetes.io/component: server, app.kubernetes.io/name: quoll}
  - ports:
    - {protocol: TCP, port: client}
    - {protocol: TCP, port: http}

# Only servers may reach the quorum ports; any pod may be a client. This needs a network plugin that enforces policies.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: quoll}
spec:
  podSelector: {matchLabels: {app.kubernetes.io/name: quoll, app.kubernetes.io/component: server}}
  policyTypes: [Ingress]
  ingress:
  - ports: [{protocol: TCP, port: quorum}, {protocol: TCP, port: election}]
    from: [{podSelector: {matchLabels: {app.kubernetes.io/name: quoll, app.kubernetes.io/component: server}}}]
  - ports: [{protocol: TCP, port: client}, {protocol: TCP, port: http}]

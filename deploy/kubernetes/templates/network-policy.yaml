{{- include "quoll.init" . }}
{{- if .Values.networkPolicy.enabled }}
{{- $selector := include "quoll.selector" (list . "server") | fromYaml }}
{{- $release := dict "podSelector" (dict "matchLabels" (dict "app.kubernetes.io/name" .Quoll.name)) }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "quoll.metadata" (list . "server" .Quoll.name) }}
spec:
  podSelector: {matchLabels: {{ toJson $selector }}}
  policyTypes: [Ingress]
  ingress:
  - ports: [{protocol: TCP, port: quorum}, {protocol: TCP, port: election}]
    from: [{podSelector: {matchLabels: {{ toJson $selector }}}}]
  - ports: [{protocol: TCP, port: client}]
    {{- with .Values.networkPolicy.clientsFrom }}
    from: {{ append . $release | toJson }}
    {{- end }}
  - ports: [{protocol: TCP, port: http}{{ if and .Quoll.tls .Values.backup.enabled }}, {protocol: TCP, port: https}{{ end }}]
    {{- with .Values.networkPolicy.httpFrom }}
    from: {{ append . $release | toJson }}
    {{- end }}
{{- end }}

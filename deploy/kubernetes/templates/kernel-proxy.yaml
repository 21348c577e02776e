{{- include "quoll.init" . }}

{{- define "quoll.kernelProxy.pod" }}
client: zk
probes: true
spec:
  hostNetwork: true
  dnsPolicy: ClusterFirstWithHostNet
  securityContext: {runAsUser: 0, seccompProfile: {type: RuntimeDefault}}
container:
  args:
  - proxy
  - --kernel
  - --node=$(NODE_NAME)
  {{ include "quoll.clusterArg" (list . .Values.kernelProxy.clusters) }}
  env: [{name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
  securityContext:
    allowPrivilegeEscalation: false
    readOnlyRootFilesystem: true
    capabilities: {drop: [ALL], add: [NET_ADMIN, NET_BIND_SERVICE]}
{{- end }}

{{- if .Values.kernelProxy.enabled }}
{{- /* A proxy finds its zone from the endpoints on its node. This Service gives every node one. */}}
{{- $port := dict "name" "http" "protocol" "TCP" "port" (.Values.kernelProxy.httpPort | default 8080 | int) }}
{{ include "quoll.service" (list . "kernel-proxy" (print .Quoll.name "-kernel-proxy") (dict "clusterIP" "None") (list $port)) }}
---
apiVersion: apps/v1
kind: DaemonSet
{{ include "quoll.metadata" (list . "kernel-proxy" (print .Quoll.name "-kernel-proxy")) }}
spec:
  selector:
    matchLabels: {{- include "quoll.selector" (list . "kernel-proxy") | nindent 6 }}
  template: {{- include "quoll.pod" (list . "kernel-proxy" .Values.kernelProxy (include "quoll.kernelProxy.pod" .)) | nindent 4 }}
{{- end }}

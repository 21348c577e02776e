{{- include "quoll.init" . }}

{{- define "quoll.console.tlsSecret" }}
{{- .Values.console.tlsSecret | default (ternary (print .Quoll.name "-console-tls") "" (and (ne .Quoll.tls "") (empty .Values.tls.existingSecret))) }}
{{- end }}

{{- define "quoll.console.pod" }}
{{- $name := print .Quoll.name "-console" }}
{{- $tls := include "quoll.console.tlsSecret" . }}
client: members
probes: true
lameDuck: true
annotations:
  {{ include "quoll.passwordChecksum" . }}
spec:
  volumes:
  - {name: auth, secret: {secretName: {{ quote .Quoll.secret }}, items: [{key: console-password, path: password}]}}
  {{- with $tls }}
  - {name: console-tls, secret: {secretName: {{ quote . }}}}
  {{- end }}
container:
  args:
  - console
  {{ include "quoll.clusterArg" (list . list) }}
  - --console-listen=:8081
  - --console-password-file=/auth/password
  {{- $local := list $name (printf "%s.%s" $name .Release.Namespace) (printf "%s.%s.svc" $name .Release.Namespace) (include "quoll.fqdn" (list . $name)) }}
  {{- range concat $local (.Values.console.hosts | default list) }}
  - {{ print "--console-host=" . | quote }}
  {{- end }}
  {{- if $tls }}
  - --console-cert=/console-tls/tls.crt
  - --console-key=/console-tls/tls.key
  {{- else }}
  - --insecure
  {{- end }}
  {{- if .Values.console.writable }}
  - --writable
  {{- end }}
  ports: [{name: console, protocol: TCP, containerPort: 8081}]
  volumeMounts:
  - {name: auth, mountPath: /auth, readOnly: true}
  {{- if $tls }}
  - {name: console-tls, mountPath: /console-tls, readOnly: true}
  {{- end }}
{{- end }}

{{- if .Values.console.enabled }}
{{- $port := dict "name" (include "quoll.console.tlsSecret" . | empty | ternary "http" "https") "protocol" "TCP" "port" 8081 "targetPort" "console" }}
{{- include "quoll.service" (list . "console" (print .Quoll.name "-console") .Values.console.service (list $port)) }}
---
{{ include "quoll.deployment" (list . "console" .Values.console (include "quoll.console.pod" .)) }}
{{- end }}

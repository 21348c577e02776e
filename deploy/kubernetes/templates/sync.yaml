{{- include "quoll.init" . }}

{{- define "quoll.sync.rules" }}
rules:
- apiGroups: [""]
  resources: [{{ if not .namespaces }}namespaces, {{ end }}services{{ if .pods }}, pods{{ end }}{{ if not .namespaces }}, nodes{{ end }}]
  verbs: [get, list, watch]
- {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [get, list, watch]}
{{- end }}

{{- define "quoll.sync.pod" }}
{{- $values := .Values.sync }}
{{- $zone := $values.registrationsNamespace | default "zookeeper" }}
{{- if and $values.registrations $values.namespaces (not (has $zone ($values.namespaces | default list))) (or (not $values.registrationsNamespace) (eq $zone .Release.Namespace)) }}
  {{- fail (printf "sync.registrations could take the names of Services that sync.namespaces leaves out: add %s to it, or set sync.registrationsNamespace to a namespace that Kubernetes does not use" $zone) }}
{{- end }}
client: zk
probes: true
spec:
  serviceAccountName: {{ include "quoll.accountName" (list . "sync") | quote }}
container:
  args:
  - sync
  {{ include "quoll.clusterArg" (list . list) }}
  {{- range $values.namespaces }}
  - {{ print "--namespace=" . | quote }}
  {{- end }}
  {{- with $values.selector }}
  - {{ print "--selector=" . | quote }}
  {{- end }}
  {{- range $values.formats }}
  - {{ print "--format=" . | quote }}
  {{- end }}
  {{- with $values.registrations }}
  - {{ print "--registrations=" (join "," .) | quote }}
  {{- end }}
  {{- with $values.registrationsNamespace }}
  - {{ print "--registrations-namespace=" . | quote }}
  {{- end }}
  {{- with $values.nodeAddress }}
  - --node-address={{ . }}
  {{- end }}
  {{- if $values.pods }}
  - --pods=verified
  {{- end }}
{{- if .Quoll.protect }}
  - --protect
  {{- range $values.drainWriters }}
  - {{ print "--drain-writer=" . | quote }}
  {{- end }}
  env:
  - {{ include "quoll.secretVariable" (list . "SYNC_PASSWORD" "sync-password") }}
  - {name: QUOLL_AUTH, value: "sasl:sync:$(SYNC_PASSWORD)"}
annotations:
  {{ include "quoll.passwordChecksum" . }}
{{- else if not (contains "QUOLL_PROTECT" (toJson $values.extraEnvVars)) }}
  - --protect=false
{{- end }}
{{- end }}

{{- if .Quoll.sync }}
{{- $name := print .Quoll.name "-sync" }}
{{- include "quoll.serviceAccount" (list . "sync") }}
{{- range .Values.sync.namespaces | default (list "-") }}
{{- include "quoll.grant" (list $ "sync" $name . (include "quoll.sync.rules" $.Values.sync | fromYaml).rules) }}
{{- end }}
{{- $outside := or (and .Quoll.dns .Values.dns.outside) (and .Values.proxy.enabled .Values.proxy.outside) (and .Values.xds.enabled .Values.xds.outside) }}
{{- if and .Values.sync.namespaces $outside }}
{{- include "quoll.grant" (list . "sync" (print $name "-nodes") "-" (fromYamlArray "[{apiGroups: [''], resources: [nodes], verbs: [list, watch]}]")) }}
{{- end }}
---
{{ include "quoll.deployment" (list . "sync" .Values.sync (include "quoll.sync.pod" .)) }}
{{- end }}

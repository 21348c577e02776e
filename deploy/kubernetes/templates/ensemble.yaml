{{- include "quoll.init" . }}
{{- $name := .Quoll.name }}
{{- $selector := include "quoll.selector" (list . "server") }}

{{- define "quoll.server.rules" }}
rules:
- {apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ quote . }}], verbs: [get]}
- {apiGroups: [""], resources: [configmaps], resourceNames: [{{ . }}-ensemble], verbs: [get, patch, delete]}
- {apiGroups: [""], resources: [configmaps], verbs: [create]} # cannot be limited to a name
{{- end }}

{{- define "quoll.server.pod" }}
{{- $q := .Quoll }}
annotations:
  {{ include "quoll.passwordChecksum" . }}
  {{- with $q.tls }}
  quoll.dev/tls-mode: {{ . }}
  {{- end }}
spec:
  serviceAccountName: {{ quote $q.name }}
  {{- if hasKey .Values "terminationGracePeriodSeconds" }}
  terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
  {{- end }}
  {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "quoll.selector" (list . "server") | fromYaml)) }}
  {{- if eq (toString .Values.podAntiAffinityPreset) "hard" }}
  affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $term }}]}}
  {{- else if eq (toString .Values.podAntiAffinityPreset) "soft" }}
  affinity: {podAntiAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, podAffinityTerm: {{ toJson $term }}}]}}
  {{- end }}
  {{- if or $q.protect $q.tls }}
  volumes:
  {{- if $q.protect }}
  - {name: auth, secret: {secretName: {{ quote $q.secret }}, items: [{key: jaas.conf, path: jaas.conf}]}}
  {{- end }}
  {{- if $q.tls }}
  - {name: tls, secret: {secretName: {{ include "quoll.tlsSecret" . | quote }}}}
  {{- end }}
  {{- end }}
container:
  name: quoll
  args:
  - server
  - --kubernetes
  - --data=/data
  {{- if eq $q.tls "require" }}
  # A server always has a plaintext port. This moves it out of the way, and out of reach.
  - --client-listen=127.0.0.1:2180
  {{- end }}
  {{- range $key, $value := mergeOverwrite (include "quoll.server.config" . | fromYaml) .Values.config }}
  - {{ printf "--set=%s=%s" $key (ternary (toString $value) (toJson $value) (kindIs "string" $value)) | quote }}
  {{- end }}
  {{- if or $q.passwords (eq $q.tls "require") }}
  env:
  {{- if $q.passwords }}
  - {{ include "quoll.secretVariable" (list . "SUPER_DIGEST" "super-digest") }}
  {{- end }}
  {{- if eq $q.tls "require" }}
  # For `kubectl exec`.
  - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
  - {name: QUOLL_ZK, value: "$(POD_NAME).{{ include "quoll.fqdn" (list . (print $q.name "-peers")) }}:2181"}
  - {name: QUOLL_TLS_CA, value: /tls/ca.crt}
  - {name: QUOLL_TLS_CERT, value: /tls/tls.crt}
  {{- end }}
  {{- end }}
  ports:
  - {name: client, protocol: TCP, containerPort: 2181}
  - {name: quorum, protocol: TCP, containerPort: 2888}
  - {name: election, protocol: TCP, containerPort: 3888}
  - {name: http, protocol: TCP, containerPort: 8080}
  {{- if and $q.tls .Values.backup.enabled }}
  - {name: https, protocol: TCP, containerPort: 8443}
  {{- end }}
  {{- range $probe, $path := dict "startupProbe" "/healthz" "livenessProbe" "/healthz" "readinessProbe" "/readyz" }}
  {{- with index $.Values $probe }}
  {{ $probe }}: {{ merge (dict "httpGet" (dict "path" $path "port" "http")) . | toJson }}
  {{- end }}
  {{- end }}
  volumeMounts:
  - {name: data, mountPath: /data}
  {{- if $q.protect }}
  - {name: auth, mountPath: /auth, readOnly: true}
  {{- end }}
  {{- if $q.tls }}
  - {name: tls, mountPath: /tls, readOnly: true}
  {{- end }}
{{- end }}

{{- /* The keys of zoo.cfg that the switches imply. */}}
{{- define "quoll.server.config" }}
{{- $tls := .Quoll.tls }}
{{- if .Quoll.passwords }}
DigestAuthenticationProvider.superDigest: super:$(SUPER_DIGEST)
{{- end }}
{{- if .Quoll.protect }}
authProvider.sasl: org.apache.zookeeper.server.auth.SASLAuthenticationProvider
java.security.auth.login.config: /auth/jaas.conf
{{- end }}
{{- if .Values.backup.enabled }}
admin.enableServer: true
{{- if $tls }}
admin.serverPort: 8443
admin.forceHttps: true
{{- end }}
{{- end }}
{{- if $tls }}
ssl.keyStore.location: /tls/tls.crt
ssl.trustStore.location: /tls/ca.crt
ssl.clientAuth: {{ .Values.tls.clientAuth | empty | ternary "none" "need" }}
ssl.quorum.keyStore.location: /tls/tls.crt
ssl.quorum.trustStore.location: /tls/ca.crt
sslQuorum: {{ ne $tls "accept" }}
{{- if ne $tls "require" }}
portUnification: true
client.portUnification: true
{{- else }}
secureClientPort: 2181
{{- if .Values.tls.clientAuth }}
# Otherwise the AdminServer would give a backup to a caller without a certificate.
enforce.auth.enabled: true
enforce.auth.schemes: x509
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- include "quoll.serviceAccount" (list . "server" $name) }}
{{- include "quoll.grant" (list . "server" $name .Release.Namespace (include "quoll.server.rules" $name | fromYaml).rules) }}
---
{{ include "quoll.service" (list . "server" $name .Values.service (list (dict "name" "tcp-client" "protocol" "TCP" "port" 2181 "targetPort" "client"))) }}
---
{{- $marks := dict }}
{{- if .Quoll.ensembleOnly }}{{ $_ := set $marks "quoll.dev/ensemble-only" "true" }}{{ end }}
{{- if .Values.restore.volume }}{{ $_ := set $marks "quoll.dev/restored" "true" }}{{ end }}
apiVersion: v1
kind: Service
{{ include "quoll.metadata" (list . "server" (print $name "-peers") (dict "annotations" $marks)) }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # servers must find each other before any of them is ready
  selector: {{- $selector | nindent 4 }}
  ports:
  - {name: tcp-client, protocol: TCP, port: 2181}
  - {name: tcp-quorum, protocol: TCP, port: 2888}
  - {name: tcp-election, protocol: TCP, port: 3888}
{{- if .Values.pdb.create }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "quoll.metadata" (list . "server" $name) }}
spec:
  maxUnavailable: {{ dig "maxUnavailable" 1 .Values.pdb }}
  selector:
    matchLabels: {{- $selector | nindent 6 }}
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
{{ include "quoll.metadata" (list . "server" $name) }}
spec:
  serviceName: {{ $name }}-peers
  replicas: {{ int .Values.replicas }}
  podManagementPolicy: Parallel # servers become ready together: the second must not wait for the first
  {{- with .Values.minReadySeconds }}
  minReadySeconds: {{ int . }}
  {{- end }}
  {{- with .Values.updateStrategy }}
  updateStrategy: {{ toJson . }}
  {{- end }}
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template: {{- include "quoll.pod" (list . "server" .Values (include "quoll.server.pod" .)) | nindent 4 }}
  volumeClaimTemplates:
  - metadata:
      name: data
      {{- range $key, $value := pick .Values.persistence "labels" "annotations" }}
      {{- with $value }}
      {{ $key }}: {{ toJson . }}
      {{- end }}
      {{- end }}
    spec: {{- include "quoll.claimSpec" (list .Values.storage .Values.persistence.storageClass) | nindent 6 }}

{{- include "quoll.init" . }}
{{- if and .Quoll.tls (not .Values.tls.existingSecret) }}
{{- $name := .Quoll.name }}
{{- $values := .Values.tls.certManager | default dict }}
{{- if not $values.issuerRef }}
apiVersion: cert-manager.io/v1
kind: Issuer
{{ include "quoll.metadata" (list . "tls" (print $name "-selfsigned")) }}
spec: {selfSigned: {}}
---
apiVersion: cert-manager.io/v1
kind: Certificate
{{ include "quoll.metadata" (list . "tls" (print $name "-ca")) }}
spec:
  secretName: {{ $name }}-ca
  isCA: true
  commonName: {{ $name }}-ca
  duration: 87600h
  # With the same key, certificates from before and after a renewal of the CA trust each other.
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Never}
  issuerRef: {kind: Issuer, name: {{ $name }}-selfsigned}
---
apiVersion: cert-manager.io/v1
kind: Issuer
{{ include "quoll.metadata" (list . "tls" (print $name "-ca")) }}
spec: {ca: {secretName: {{ $name }}-ca}}
{{- end }}

{{- $hosts := list (print "*." (include "quoll.fqdn" (list . (print $name "-peers")))) (include "quoll.fqdn" (list . (print $name "-admin"))) }}
{{- $certificates := dict "server" (dict "secret" (print $name "-tls") "usages" (list "server auth" "client auth") "service" $name "hosts" (concat $hosts ($values.extraDnsNames | default list))) }}
{{- if and .Values.tls.clientAuth (not .Values.tls.existingClientSecret) }}
  {{- $_ := set $certificates "client" (dict "secret" (print $name "-client-tls") "usages" (list "client auth")) }}
{{- end }}
{{- if and .Values.console.enabled (not .Values.console.tlsSecret) }}
  {{- $_ := set $certificates "console" (dict "secret" (print $name "-console-tls") "usages" (list "server auth") "service" (print $name "-console") "hosts" (append (.Values.console.hosts | default list) "localhost")) }}
{{- end }}
{{- range $role, $certificate := $certificates }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
{{ include "quoll.metadata" (list $ "tls" $certificate.secret) }}
spec:
  secretName: {{ $certificate.secret }}
  commonName: {{ $name }}-{{ $role }}
  {{- with $certificate.service }}
  dnsNames: {{ concat (list . (printf "%s.%s" . $.Release.Namespace) (printf "%s.%s.svc" . $.Release.Namespace) (include "quoll.fqdn" (list $ .))) $certificate.hosts | toJson }}
  {{- end }}
  usages: {{ prepend $certificate.usages "digital signature" | toJson }}
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  {{- range $key, $value := pick $values "duration" "renewBefore" }}
  {{- with $value }}
  {{ $key }}: {{ quote . }}
  {{- end }}
  {{- end }}
  issuerRef: {{ $values.issuerRef | default (dict "kind" "Issuer" "name" (print $name "-ca")) | toJson }}
{{- end }}
{{- end }}

{{- include "quoll.init" . }}
{{- if .Values.monitoring.enabled }}
{{- $name := .Quoll.name }}
{{- $metadata := include "quoll.metadata" (list . "monitoring" $name (dict "labels" .Values.monitoring.labels)) }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
{{ $metadata }}
spec:
  selector: {matchLabels: {app.kubernetes.io/name: {{ quote $name }}}}
  podMetricsEndpoints: [{port: http, path: /metrics{{ with .Values.monitoring.interval }}, interval: {{ quote . }}{{ end }}}]
{{- if .Values.monitoring.alerts }}
{{- /* Each rule is limited to this release, so that a second one does not duplicate the alerts. */}}
{{- $spec := (.Files.Get "monitoring/alerts.yaml" | fromYaml).spec }}
{{- $claims := `persistentvolumeclaim=~"data-quoll-.*"` }}
{{- range $spec.groups }}
{{- range .rules }}
  {{- if contains $claims .expr }}
    {{- $_ := set . "expr" (replace $claims (printf `namespace=%q, persistentvolumeclaim=~"data-%s-[0-9]+"` $.Release.Namespace $name) .expr) }}
  {{- else }}
    {{- $_ := set . "expr" (printf `(%s) and on (job) up{job="%s/%s"}` .expr $.Release.Namespace $name) }}
  {{- end }}
{{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ $metadata }}
spec: {{- toYaml $spec | nindent 2 }}
{{- end }}
{{- if .Values.monitoring.dashboard }}
---
apiVersion: v1
kind: ConfigMap
{{ include "quoll.metadata" (list . "monitoring" (print $name "-dashboard") (dict "labels" (dict "grafana_dashboard" "1"))) }}
data:
  quoll.json: {{ .Files.Get "monitoring/dashboard.json" | toJson }}
{{- end }}
{{- end }}

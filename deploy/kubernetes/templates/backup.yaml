{{- include "quoll.init" . }}

{{- define "quoll.backup.pod" }}
{{- $admin := print .Quoll.name "-admin" }}
client: admin
job: true
spec:
  restartPolicy: OnFailure
  volumes: [{{ merge (dict "name" "backup") (.Values.backup.volume | default (dict "persistentVolumeClaim" (dict "claimName" (print .Quoll.name "-backup")))) | toJson }}]
container:
  args:
  - snapshot
  - save
  - /backup
  {{- with .Values.backup.keep }}
  - --keep={{ int . }}
  {{- end }}
  {{- if has .Quoll.tls (list "prefer" "require") }}
  - --http=https://{{ include "quoll.fqdn" (list . $admin) }}:8443
  {{- else }}
  - --http={{ $admin }}:8080
  {{- end }}
  env:
  - {{ include "quoll.secretVariable" (list . "SUPER_PASSWORD" "super-password") }}
  - {name: QUOLL_AUTH, value: "digest:super:$(SUPER_PASSWORD)"}
  volumeMounts: [{name: backup, mountPath: /backup}]
{{- end }}

{{- if .Values.backup.enabled }}
{{- $name := print .Quoll.name "-backup" }}
{{- $pod := include "quoll.pod" (list . "backup" .Values.backup (include "quoll.backup.pod" .)) }}
{{- $ports := list (dict "name" "http" "protocol" "TCP" "port" 8080 "targetPort" "http") }}
{{- if .Quoll.tls }}
{{- $ports = append $ports (dict "name" "https" "protocol" "TCP" "port" 8443 "targetPort" "https") }}
{{- end }}
{{- include "quoll.service" (list . "server" (print .Quoll.name "-admin") (pick .Values.service "ipFamilyPolicy" "ipFamilies") $ports) }}
---
apiVersion: batch/v1
kind: CronJob
{{ include "quoll.metadata" (list . "backup" $name) }}
spec:
  schedule: {{ required "backup.schedule is required with backup.enabled" .Values.backup.schedule | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      activeDeadlineSeconds: 3000 # a backup that hangs must not block the next ones
      template: {{- $pod | nindent 8 }}
{{- if not .Values.backup.volume }}
---
apiVersion: v1
kind: PersistentVolumeClaim
{{ include "quoll.metadata" (list . "backup" $name (dict "keep" true "annotations" (dict "quoll.dev/storage-class" .Quoll.backupClass))) }}
spec: {{- include "quoll.claimSpec" (list (required "backup.storage is required without backup.volume" .Values.backup.storage) .Quoll.backupClass) | nindent 2 }}
{{- /* This Job would hold the claim on its node while it waits for the servers, which wait for the restore Job. */}}
{{- $isSource := eq (dig "volume" "persistentVolumeClaim" "claimName" "" .Values.restore) $name }}
{{- if and (not $isSource) (ne (dig $name "status" "phase" "" .Quoll.claims) "Bound") }}
---
# Most storage classes bind a claim when a pod first uses it. Without this Job, `helm --wait` would wait for the schedule.
apiVersion: batch/v1
kind: Job
{{ include "quoll.metadata" (list . "backup" (printf "%s-%s" $name (sha256sum $pod | trunc 6))) }}
spec:
  backoffLimit: 10
  template: {{- $pod | nindent 4 }}
{{- end }}
{{- end }}
{{- end }}

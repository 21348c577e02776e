{{- include "quoll.init" . }}

{{- define "quoll.restore.pod" }}
{{- $values := .Values.restore }}
job: true
spec:
  restartPolicy: OnFailure
  serviceAccountName: {{ include "quoll.accountName" (list . "server") | quote }}
  volumes:
  - {name: data, emptyDir: {}}
  - {{ merge (dict "name" "source") $values.volume | toJson }}
  {{- with $values.logVolume }}
  - {{ merge (dict "name" "log") . | toJson }}
  {{- end }}
container:
  args:
  - snapshot
  - restore
  - {{ print "/source/" ($values.path | default "") | clean | quote }}
  - /data
  - --statefulset={{ .Release.Namespace }}/{{ .Quoll.name }}
  {{- if or $values.logVolume $values.logPath }}
  - {{ print "--log-dir=" (print (ternary "/source/" "/log/" (empty $values.logVolume)) ($values.logPath | default "") | clean) | quote }}
  {{- end }}
  volumeMounts:
  - {name: data, mountPath: /data}
  - {name: source, mountPath: /source, readOnly: true}
  {{- if $values.logVolume }}
  - {name: log, mountPath: /log, readOnly: true}
  {{- end }}
{{- end }}

{{- define "quoll.restore.template" }}
{{- $values := merge dict .Values.restore (pick .Values "nodeSelector" "tolerations") (dict "affinity" (pick .Values.affinity "nodeAffinity")) }}
{{- include "quoll.pod" (list . "restore" $values (include "quoll.restore.pod" .)) }}
{{- end }}

{{- /* A Job cannot change, so other values give another Job. */}}
{{- define "quoll.restore.job" }}
{{- printf "%s-restore-%s" .Quoll.name (include "quoll.restore.template" . | sha256sum | trunc 6) }}
{{- end }}

{{- /*
The Job offers the backup, and the first server decides whether to take it (src/statefulset/restore_protocol.h). The
servers do not mount the source: they run on several nodes, and most claims attach to only one.
*/}}
{{- if and .Values.restore.volume (not .Quoll.bootstrapped) }}
apiVersion: batch/v1
kind: Job
{{ include "quoll.metadata" (list . "restore" (include "quoll.restore.job" .)) }}
spec:
  backoffLimit: 10000 # a missing backup may still arrive
  {{- if .Quoll.cluster }}
  ttlSecondsAfterFinished: 600 # a finished pod keeps the source claim from being deleted
  {{- end }}
  template: {{- include "quoll.restore.template" . | nindent 4 }}
{{- end }}

{{- /*
Version 0.2.0 rendered this claim as a hook, so `kubectl apply --prune` would delete it if it were missing here. The
servers take it out of the applied set (src/statefulset/applied_claim.h). No event matches the policy "never".
*/}}
{{- if and .Values.restore.volume (not .Quoll.cluster) }}
{{- $hook := dict "helm.sh/hook" "pre-install,pre-upgrade" "helm.sh/hook-delete-policy" "never" "argocd.argoproj.io/hook" "Skip" }}
{{- $more := dict "keep" true "labels" .Values.persistence.labels "annotations" (merge $hook (.Values.persistence.annotations | default dict)) }}
---
apiVersion: v1
kind: PersistentVolumeClaim
{{ include "quoll.metadata" (list . "server" (printf "data-%s-0" .Quoll.name) $more) }}
spec: {{- include "quoll.claimSpec" (list .Values.storage .Quoll.storageClass) | nindent 2 }}
{{- end }}

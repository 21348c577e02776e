{{- /* Takes the root context, and whether the pod writes to the first server's claim instead of sending the backup. */}}
{{- define "quoll.restore.pod" }}
{{- $direct := last . }}
{{- with first . }}
{{- $values := .Values.restore }}
job: true
spec:
  {{- if $direct }}
  restartPolicy: Never
  # Never at the same time as a server or the other Job, on any node: they use the same claims.
  affinity:
    podAntiAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
      {{- $root := . }}
      {{- range list "server" "restore" }}
      - {topologyKey: kubernetes.io/os, labelSelector: {matchLabels: {{ include "quoll.selector" (list $root .) | fromYaml | toJson }}}}
      {{- end }}
  volumes:
  - {name: data, persistentVolumeClaim: {claimName: data-{{ .Quoll.name }}-0}}
  {{- else }}
  restartPolicy: OnFailure
  serviceAccountName: {{ include "quoll.accountName" (list . "server") | quote }}
  volumes:
  - {name: data, emptyDir: {}}
  {{- end }}
  - {{ merge (dict "name" "source") $values.volume | toJson }}
  {{- with $values.logVolume }}
  - {{ merge (dict "name" "log") . | toJson }}
  {{- end }}
container:
  args:
  - snapshot
  - restore
  - {{ print "/source/" ($values.path | default "") | clean | quote }}
  - /data{{ if and $direct .Values.bitnami.enabled }}/data{{ end }}
  {{- if not $direct }}
  - --statefulset={{ .Release.Namespace }}/{{ .Quoll.name }}
  {{- end }}
  {{- with $values.confirm }}
  - {{ print "--confirm=" . | quote }}
  {{- end }}
  {{- if or $values.logVolume $values.logPath }}
  - {{ print "--log-dir=" (print (ternary "/source/" "/log/" (empty $values.logVolume)) ($values.logPath | default "") | clean) | quote }}
  {{- end }}
  {{- if and $direct $values.path }}
  env: [{name: QUOLL_CONFIRM, value: none}] # not a flag, which images up to 0.3.0 would refuse
  {{- end }}
  volumeMounts:
  - {name: data, mountPath: /data}
  - {name: source, mountPath: /source, readOnly: true}
  {{- if $values.logVolume }}
  - {name: log, mountPath: /log, readOnly: true}
  {{- end }}
{{- end }}
{{- end }}

{{- /* Takes the same arguments. */}}
{{- define "quoll.restore.template" }}
{{- $all := (first .).Values }}
{{- $values := merge dict $all.restore (pick $all "nodeSelector" "tolerations") (dict "affinity" (pick (first .).Values.affinity "nodeAffinity")) }}
{{- include "quoll.pod" (list (first .) "restore" $values (include "quoll.restore.pod" .)) }}
{{- end }}

{{- /* A Job cannot change, so other values give another Job. */}}
{{- define "quoll.restore.job" }}
{{- printf "%s-restore-%s" .Quoll.name (include "quoll.restore.template" (list . false) | sha256sum | trunc 6) }}
{{- end }}

{{- /* Sets restores in .Quoll: whether the Job is needed. An ensemble without a ready pod may have lost all volumes. */}}
{{- define "quoll.planRestore" }}
{{- $q := .Quoll }}
{{- $values := .Values.restore }}
{{- if and (not $values.volume) (or $values.path $values.logVolume $values.logPath $values.confirm) }}
  {{- fail "restore.volume is required with the other restore values" }}
{{- end }}
{{- if and (not $values.volume) $q.neverServed (dig "metadata" "annotations" "quoll.dev/restore-job" "" $q.running) }}
  {{- $objects := print "statefulset/" $q.name }}
  {{- with $q.record }}{{ $objects = print $objects " configmap/" .metadata.name }}{{ end }}
  {{- fail (printf "cannot drop a restore that has not served yet: the servers could start an empty ensemble. Put the restore values into your values file. To cancel the restore, run this command and repeat the upgrade:\n  kubectl -n %s annotate %s quoll.dev/restore-job-" .Release.Namespace $objects) }}
{{- end }}
{{- $serves := lt (len $q.down) (dig "spec" "replicas" 0 $q.running | int) }}
{{- $_ := set $q "restores" (and (not (empty $values.volume)) (not (and $q.bootstrapped (or $serves (eq (int .Values.replicas) 0))))) }}
{{- end }}

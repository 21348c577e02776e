{{- include "quoll.init" . }}
{{- /*
The chart 0.6.0 listed its objects in this ConfigMap. A release that has it keeps it, empty, until the user deletes it.
If an upgrade dropped it and failed before the deletion, Helm 3.16 would refuse the rollback, also that of `--atomic`.
*/}}
{{- if .Release.IsUpgrade }}
{{- $name := print .Quoll.name "-inventory" }}
{{- if include "quoll.owns" (list . (lookup "v1" "ConfigMap" .Release.Namespace $name)) }}
apiVersion: v1
kind: ConfigMap
{{ include "quoll.metadata" (list . "inventory" $name) }}
{{- end }}
{{- end }}

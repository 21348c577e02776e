{{- include "quoll.init" . }}
{{- with .Quoll.secretData }}
apiVersion: v1
kind: Secret
{{ include "quoll.metadata" (list $ "auth" $.Quoll.secret) }}
data:
  {{- range $key, $value := . }}
  {{ $key }}: {{ b64enc $value }}
  {{- end }}
{{- end }}

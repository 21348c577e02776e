{{- /* Parts that several objects share. Each takes a list: the root context, the component's name, and what its comment names. */}}

{{- /*
The name label carries the prefix of the names. Selectors cannot change, and those of the first chart have no instance
label: they would also match a second installation that was labelled "quoll".
*/}}
{{- define "quoll.selector" -}}
app.kubernetes.io/name: {{ (first .).Quoll.name | quote }}
app.kubernetes.io/component: {{ index . 1 }}
{{- end }}

{{- /* The object's name; optionally a dict with further labels and annotations, and another namespace ("-": none). */}}
{{- define "quoll.metadata" }}
{{- $root := first . }}
{{- $more := ternary (last .) dict (gt (len .) 3) }}
{{- $labels := include "quoll.selector" . | fromYaml }}
{{- $_ := set $labels "app.kubernetes.io/instance" $root.Release.Name }}
{{- $_ := set $labels "app.kubernetes.io/managed-by" $root.Release.Service }}
{{- $_ := set $labels "helm.sh/chart" (printf "%s-%s" $root.Chart.Name $root.Chart.Version | replace "+" "_") -}}
metadata:
  name: {{ index . 2 | quote }}
  {{- if ne (toString $more.namespace) "-" }}
  namespace: {{ $more.namespace | default $root.Release.Namespace | quote }}
  {{- end }}
  labels: {{- merge $labels ($more.labels | default dict) $root.Values.commonLabels | toYaml | nindent 4 }}
  {{- with merge dict ($more.annotations | default dict) $root.Values.commonAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}

{{- /* Its name, its `service` values and its ports. */}}
{{- define "quoll.service" }}
{{- $values := index . 3 | default dict -}}
apiVersion: v1
kind: Service
{{ include "quoll.metadata" (list (first .) (index . 1) (index . 2) (dict "annotations" $values.annotations)) }}
spec:
  {{- range $key, $value := omit $values "annotations" "nodePort" }}
  {{- with $value }}
  {{ $key }}: {{ toJson . }}
  {{- end }}
  {{- end }}
  selector: {{- include "quoll.selector" . | nindent 4 }}
  {{- range last . }}
    {{- if $values.nodePort }}{{ $_ := set . "nodePort" (int $values.nodePort) }}{{ end }}
  {{- end }}
  ports: {{- last . | toYaml | nindent 2 }}
{{- end }}

{{- /* Its name. */}}
{{- define "quoll.serviceAccount" -}}
apiVersion: v1
kind: ServiceAccount
{{ include "quoll.metadata" (append . (dict "annotations" (first .).Values.serviceAccount.annotations)) }}
{{- end }}

{{- /* The service account, the namespace in which it gets the rules ("-": all), and the rules. */}}
{{- define "quoll.grant" }}
{{- $root := first . }}
{{- $account := index . 2 }}
{{- $namespace := index . 3 }}
{{- $kind := ternary "ClusterRole" "Role" (eq $namespace "-") }}
{{- /* Outside the release's namespace, another namespace may have a release of the same name. */}}
{{- $name := ternary $account (printf "%s:%s" $account $root.Release.Namespace) (eq $namespace $root.Release.Namespace) }}
{{- $metadata := include "quoll.metadata" (list $root (index . 1) $name (dict "namespace" $namespace)) }}
{{- if $root.Values.rbac.create }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
{{ $metadata }}
rules: {{- last . | toYaml | nindent 0 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
{{ $metadata }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ $kind }}, name: {{ quote $name }}}
subjects: [{kind: ServiceAccount, name: {{ quote $account }}, namespace: {{ quote $root.Release.Namespace }}}]
{{- end }}
{{- end }}

{{- /* Not with a component: the size and the storage class. */}}
{{- define "quoll.claimSpec" -}}
accessModes: [ReadWriteOnce]
resources: {requests: {storage: {{ first . | toJson }}}}
{{- with last . }}
storageClassName: {{ ternary "" . (eq . "-") | quote }}
{{- end }}
{{- end }}

{{- /* Not with a component: the name of a Service. */}}
{{- define "quoll.fqdn" }}
{{- printf "%s.%s.svc.%s" (last .) (first .).Release.Namespace ((first .).Values.clusterDomain | default "cluster.local") }}
{{- end }}

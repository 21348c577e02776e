{{- /*
A pod template. It takes a list: the root context, the component's name, the component's values, and
the pod's own parts as YAML:

  container    fields of the container. Its args, env and volumeMounts are extended.
  spec         fields of the pod. Its volumes are extended.
  annotations
  client       "zk" adds the flags that connect to the ensemble's Service. "members" connects to pods instead, for commands
               that report on each server. "admin" adds only the TLS flags.
  probes       adds the usual HTTP port and probes
*/}}
{{- define "quoll.pod" }}
{{- $root := first . }}
{{- $values := index . 2 }}
{{- $own := last . | fromYaml }}
{{- with $own.Error }}{{ fail . }}{{ end }}
{{- $selector := include "quoll.selector" . | fromYaml }}
{{- $container := $own.container }}
{{- $spec := $own.spec | default dict }}
{{- $args := $container.args }}
{{- $mounts := $container.volumeMounts | default list }}
{{- $volumes := $spec.volumes | default list }}

{{- $tls := and $own.client (has $root.Quoll.tls (list "prefer" "require")) }}
{{- if eq (toString $own.client) "zk" }}
  {{- $host := ternary (include "quoll.fqdn" (list $root $root.Quoll.name)) $root.Quoll.name (not (empty $tls)) }}
  {{- $args = concat (list (first $args) (printf "--zk=%s:2181" $host)) (rest $args) }}
{{- else if eq (toString $own.client) "members" }}
  {{- $peers := print $root.Quoll.name "-peers" }}
  {{- $domain := ternary (include "quoll.fqdn" (list $root $peers)) $peers (not (empty $tls)) }}
  {{- $hosts := list }}
  {{- range until (int (max 1 (min 3 $root.Values.replicas))) }}
    {{- $hosts = append $hosts (printf "%s-%d.%s:2181" $root.Quoll.name . $domain) }}
  {{- end }}
  {{- $args = concat (list (first $args) (print "--zk=" (join "," $hosts))) (rest $args) }}
{{- end }}
{{- if $tls }}
  {{- /* Clients never get the servers' key, with which they could join the quorum. */}}
  {{- $secret := dict "secretName" (include "quoll.tlsSecret" $root) "items" (list (dict "key" "ca.crt" "path" "ca.crt")) }}
  {{- $args = append $args "--tls-ca=/tls/ca.crt" }}
  {{- if $root.Values.tls.clientAuth }}
    {{- $secret = dict "secretName" ($root.Values.tls.existingClientSecret | default (print $root.Quoll.name "-client-tls")) }}
    {{- $args = append $args "--tls-cert=/tls/tls.crt" }}
  {{- end }}
  {{- $volumes = append $volumes (dict "name" "tls" "secret" $secret) }}
  {{- $mounts = append $mounts (dict "name" "tls" "mountPath" "/tls" "readOnly" true) }}
{{- end }}
{{- if $own.probes }}
  {{- $port := $values.httpPort | default 8080 | int }}
  {{- $args = append $args (printf "--http-listen=:%d" $port) }}
  {{- $_ := set $container "ports" (append ($container.ports | default list) (dict "name" "http" "protocol" "TCP" "containerPort" $port)) }}
  {{- $_ := set $container "livenessProbe" (dict "httpGet" (dict "path" "/healthz" "port" "http") "periodSeconds" 10 "timeoutSeconds" 5 "failureThreshold" 6) }}
  {{- $_ := set $container "readinessProbe" (dict "httpGet" (dict "path" "/readyz" "port" "http") "periodSeconds" 5) }}
{{- end }}

{{- $spread := list }}
{{- range $values.topologySpreadConstraints }}
  {{- $spread = append $spread (ternary . (merge (dict "labelSelector" (dict "matchLabels" $selector)) .) (hasKey . "labelSelector")) }}
{{- end }}
{{- $affinity := $spec.affinity | default dict }}
{{- range $key, $value := $values.affinity }}
  {{- $_ := set $affinity $key $value }}
{{- end }}

{{- range $key, $value := dict
      "name" ($container.name | default (index . 1))
      "image" $root.Values.image
      "imagePullPolicy" $root.Values.imagePullPolicy
      "args" (concat $args ($values.extraArgs | default list))
      "env" (concat ($container.env | default list) ($values.extraEnvVars | default list))
      "volumeMounts" (concat $mounts ($values.extraVolumeMounts | default list))
      "resources" $values.resources
      "securityContext" ($container.securityContext | default $root.Values.containerSecurityContext) }}
  {{- if $value }}{{ $_ := set $container $key $value }}{{ end }}
{{- end }}
{{- range $key, $value := dict
      "containers" (concat (list $container) ($values.sidecars | default list))
      "initContainers" $values.initContainers
      "volumes" (concat $volumes ($values.extraVolumes | default list))
      "imagePullSecrets" $root.Values.imagePullSecrets
      "securityContext" ($spec.securityContext | default $root.Values.podSecurityContext)
      "nodeSelector" $values.nodeSelector
      "tolerations" $values.tolerations
      "affinity" $affinity
      "topologySpreadConstraints" $spread
      "priorityClassName" $values.priorityClassName }}
  {{- if $value }}{{ $_ := set $spec $key $value }}{{ end }}
{{- end }}
{{- /* A Service named "quoll" would set variables such as QUOLL_PORT, which look like settings. */}}
{{- $_ := set $spec "enableServiceLinks" false }}
{{- if not $spec.serviceAccountName }}
  {{- $_ := set $spec "automountServiceAccountToken" false }}
{{- end -}}

metadata:
  labels: {{- merge (dict "app.kubernetes.io/instance" $root.Release.Name) $selector ($values.podLabels | default dict) $root.Values.commonLabels | toYaml | nindent 4 }}
  {{- with merge dict ($own.annotations | default dict) ($values.podAnnotations | default dict) }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec: {{- toYaml $spec | nindent 2 }}
{{- end }}

{{- /* A Deployment of that pod, with the same arguments. */}}
{{- define "quoll.deployment" }}
{{- $values := index . 2 -}}
apiVersion: apps/v1
kind: Deployment
{{ include "quoll.metadata" (list (first .) (index . 1) (printf "%s-%s" (first .).Quoll.name (index . 1))) }}
spec:
  {{- if hasKey $values "replicas" }}
  replicas: {{ int $values.replicas }}
  {{- end }}
  selector:
    matchLabels: {{- include "quoll.selector" . | nindent 6 }}
  template: {{- include "quoll.pod" . | nindent 4 }}
{{- end }}

{{- /* The following take the root context. */}}

{{- define "quoll.tlsSecret" }}
{{- .Values.tls.existingSecret | default (print .Quoll.name "-tls") }}
{{- end }}

{{- /* Passwords are read at startup, so this annotation restarts the pods when they change. */}}
{{- define "quoll.passwordChecksum" }}
{{- with .Quoll.secretData }}checksum/auth: {{ toJson . | sha256sum }}{{ end }}
{{- end }}

{{- /* Takes the root context and a variable's name, and a key of the Secret. */}}
{{- define "quoll.secretVariable" -}}
{name: {{ index . 1 }}, valueFrom: {secretKeyRef: {name: {{ (first .).Quoll.secret | quote }}, key: {{ last . }}}}}
{{- end }}

{{- /* Takes the root context and a list of clusters. Prints an item of args, or nothing for the default cluster. */}}
{{- define "quoll.clusterArg" }}
{{- with last . | default list | join "," | default (first .).Values.clusterName }}- {{ print "--cluster=" . | quote }}{{ end }}
{{- end }}

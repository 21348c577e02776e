{{- /*
A pod template. It takes a list: the root context, the component's name, the component's values, and
the pod's own parts as YAML:

  container    fields of the container. Its args, env and volumeMounts are extended.
  spec         fields of the pod. Its volumes are extended.
  labels, annotations
  lameDuck     keeps a terminating pod running until all nodes have removed it from its Service
  client       "zk" adds the flags that connect to the ensemble. "members" connects only to pods, for commands
               that report on each server. "admin" adds only the TLS flags.
  probes       adds the usual HTTP port and probes
  job          adds the servers' limits where the component has none, so that a ResourceQuota that admits them admits it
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
{{- if has $own.client (list "zk" "members") }}
  {{- $peers := $root.Quoll.peersName }}
  {{- $domain := ternary (include "quoll.fqdn" (list $root $peers)) $peers (not (empty $tls)) }}
  {{- $hosts := list }}
  {{- /* A restore sets replicas to 0 and back. That must not replace the readers, whose successors would know no Service. */}}
  {{- range until (ternary 3 (int (min 3 (int $root.Values.replicas | default 3))) (eq $own.client "zk")) }}
    {{- $hosts = append $hosts (printf "%s-%d.%s:2181" $root.Quoll.name . $domain) }}
  {{- end }}
  {{- /* With the policy Local, the Service does not work on a node without a server. */}}
  {{- if and (eq $own.client "zk") (ne (toString $root.Values.service.internalTrafficPolicy) "Local") }}
    {{- /*
    The cluster IP leads to a dead node's pod for about 50 s, and DNS caches keep the addresses of replaced pods, so each
    covers for the other. The headless name lists the pods at any scale, but the certificates have only the pods' names.
    */}}
    {{- $host := ternary (include "quoll.fqdn" (list $root $root.Quoll.name)) $root.Quoll.name (not (empty $tls)) }}
    {{- $hosts = ternary $hosts (list (print $peers ":2181")) (not (empty $tls)) }}
    {{- /* Each name needs a Kerberos principal, and a client gives up after a few unknown ones. */}}
    {{- if include "quoll.mentionsKerberos" $values }}
      {{- $hosts = list }}
    {{- end }}
    {{- $hosts = prepend $hosts (printf "%s:%d" $host ($root.Values.service.port | default 2181 | int)) }}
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
{{- /* Earlier versions of Kubernetes refuse a pod with this hook. */}}
{{- if and $own.lameDuck (semverCompare ">=1.30-0" $root.Capabilities.KubeVersion.Version) }}
  {{- $_ := set $container "lifecycle" (dict "preStop" (dict "sleep" (dict "seconds" 5))) }}
{{- end }}
{{- if $values.outside }}
  {{- $args = append $args "--outside" }}
{{- end }}
{{- if $own.probes }}
  {{- $port := $values.httpPort | default 8080 | int }}
  {{- $args = append $args (printf "--http-listen=:%d" $port) }}
  {{- $_ := set $container "ports" (append ($container.ports | default list) (dict "name" "http" "protocol" "TCP" "containerPort" $port)) }}
  {{- $_ := set $container "livenessProbe" (dict "httpGet" (dict "path" "/healthz" "port" "http") "periodSeconds" 10 "timeoutSeconds" 5 "failureThreshold" 6) }}
  {{- $_ := set $container "readinessProbe" (merge ($container.readinessProbe | default dict) (dict "httpGet" (dict "path" "/readyz" "port" "http") "periodSeconds" 5)) }}
{{- end }}

{{- $spread := list }}
{{- range $values.topologySpreadConstraints }}
  {{- $spread = append $spread (ternary . (merge (dict "labelSelector" (dict "matchLabels" $selector)) .) (hasKey . "labelSelector")) }}
{{- end }}
{{- $affinity := $spec.affinity | default dict }}
{{- range $key, $value := $values.affinity }}
  {{- $_ := set $affinity $key $value }}
{{- end }}

{{- $image := $root.Values.image }}
{{- $secrets := list }}
{{- range concat (($root.Values.global).imagePullSecrets | default list) ($root.Values.imagePullSecrets | default list) }}
  {{- $secrets = append $secrets (ternary . (dict "name" .) (kindIs "map" .)) }}
{{- end }}

{{- range $key, $value := dict
      "name" ($container.name | default (index . 1))
      "image" (include "quoll.image" $root)
      "imagePullPolicy" ((ternary $image dict (kindIs "map" $image)).pullPolicy | default $root.Values.imagePullPolicy)
      "args" (concat $args ($values.extraArgs | default list))
      "env" (concat ($container.env | default list) ($values.extraEnvVars | default list))
      "volumeMounts" (concat $mounts ($values.extraVolumeMounts | default list))
      "resources" (ternary $values.resources (include "quoll.jobResources" (list $root $values.resources) | fromJson) (empty $own.job))
      "securityContext" ($container.securityContext | default (include "quoll.securityContext" (list $root $root.Values.containerSecurityContext) | fromJson)) }}
  {{- if $value }}{{ $_ := set $container $key $value }}{{ end }}
{{- end }}
{{- range $key, $value := dict
      "containers" (concat (list $container) ($values.sidecars | default list))
      "initContainers" $values.initContainers
      "volumes" (concat $volumes ($values.extraVolumes | default list))
      "imagePullSecrets" (uniq $secrets)
      "securityContext" ($spec.securityContext | default (include "quoll.securityContext" (list $root $root.Values.podSecurityContext) | fromJson))
      "nodeSelector" (merge dict ($values.nodeSelector | default dict) (dict "kubernetes.io/os" "linux"))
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
  {{- /* An existing account may carry pull secrets or a cloud identity. */}}
  {{- with $root.Values.serviceAccount }}
    {{- if and .name (eq (toString .create) "false") }}{{ $_ := set $spec "serviceAccountName" .name }}{{ end }}
  {{- end }}
{{- else if eq (toString $root.Values.serviceAccount.create) "false" }}
  {{- /* An existing account may turn the token off. */}}
  {{- $_ := set $spec "automountServiceAccountToken" true }}
{{- end -}}

metadata:
  labels: {{- merge (dict "app.kubernetes.io/instance" $root.Release.Name) $selector ($own.labels | default dict) ($values.podLabels | default dict) $root.Values.commonLabels | toYaml | nindent 4 }}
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

{{- /* Takes the root context and a Job's resources. Prints them as JSON, with limits that are never below the requests. */}}
{{- define "quoll.jobResources" }}
{{- $resources := deepCopy (last . | default dict) }}
{{- $limits := $resources.limits | default dict }}
{{- range $key, $limit := pick ((first .).Values.resources.limits | default dict) "cpu" "memory" "ephemeral-storage" }}
  {{- $request := dig "requests" $key 0 $resources }}
  {{- if not (hasKey $limits $key) }}
    {{- $_ := set $limits $key (ternary $request $limit (gt (include "quoll.number" $request | float64) (include "quoll.number" $limit | float64))) }}
    {{- $_ := set $resources "limits" $limits }}
  {{- end }}
{{- end }}
{{- toJson $resources }}
{{- end }}

{{- /* Takes the root context and a security context, and prints it as JSON. OpenShift assigns IDs and refuses the chart's default. */}}
{{- define "quoll.securityContext" }}
{{- $root := first . }}
{{- $context := deepCopy (last . | default dict) }}
{{- $mode := ((($root.Values.global).compatibility).openshift).adaptSecurityContext | default "auto" }}
{{- $detected := or ($root.Capabilities.APIVersions.Has "security.openshift.io/v1") ($root.Capabilities.APIVersions.Has "security.openshift.io/v1/SecurityContextConstraints") }}
{{- range list "runAsUser" "runAsGroup" "fsGroup" }}
  {{- if or (eq $mode "force") (and (eq $mode "auto") $detected (eq (get $context . | int) 65532)) }}
    {{- $_ := unset $context . }}
  {{- end }}
{{- end }}
{{- toJson $context }}
{{- end }}

{{- /* The following take the root context. */}}

{{- /* global.imageRegistry replaces the registry: a first component with a dot or a port, or "localhost". */}}
{{- define "quoll.image" }}
{{- $image := .Values.image }}
{{- if kindIs "map" $image }}
  {{- $version := ternary (print ":" (ternary ($image.tag | int64) $image.tag (kindIs "float64" $image.tag) | default .Chart.AppVersion | default .Chart.Version)) (print "@" $image.digest) (empty $image.digest) }}
  {{- $image = print (list $image.registry $image.repository | compact | join "/") $version }}
{{- end }}
{{- with (.Values.global).imageRegistry | default "" | trimSuffix "/" }}
  {{- if not (hasPrefix (print . "/") $image) }}
    {{- $image = print . "/" (regexReplaceAll "^([^/]*[.:][^/]*|localhost)/" $image "") }}
  {{- end }}
{{- end }}
{{- $image }}
{{- end }}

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

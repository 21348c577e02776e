{{- include "quoll.init" . }}
{{- /*
Helm compares an upgrade with the last successful revision. If a failed upgrade has created an object that the next one
does not render, no upgrade, rollback or uninstallation ever changes that object again.

So a ConfigMap lists the optional objects of the last attempt. Each one that a failed upgrade has created and that is no
longer rendered becomes a hook: Helm deletes the object, creates a placeholder of the same name, and deletes that too.
Looking up only listed objects needs no permission that the failed upgrade did not need.
*/}}

{{- /*
Takes an object in the cluster. Prints a hook that replaces it, starts no pod and allocates no address. It differs little
from the object, which admission policies have accepted. If a later hook fails, the placeholder remains, so it must not
have the annotation with which Helm would adopt it.
*/}}
{{- define "quoll.inventory.removal" }}
{{- $hook := omit . "status" }}
{{- $metadata := pick .metadata "name" "namespace" "labels" "annotations" }}
{{- with get $metadata.annotations "meta.helm.sh/release-name" }}{{ $_ := set $metadata.annotations "quoll.dev/placeholder-of" . }}{{ end }}
{{- $_ := unset $metadata.annotations "meta.helm.sh/release-name" }}
{{- $_ := set $metadata.annotations "helm.sh/hook" "pre-upgrade" }}
{{- $_ := set $metadata.annotations "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded,hook-failed" }}
{{- $_ := set $hook "metadata" $metadata }}
{{- if eq .kind "Deployment" }}
  {{- $_ := set .spec "paused" true }}
{{- else if eq .kind "DaemonSet" }}
  {{- $_ := set .spec.template.spec "nodeSelector" (dict "quoll.dev/no-node" "true") }}
{{- else if eq .kind "CronJob" }}
  {{- $_ := set .spec "suspend" true }}
{{- else if eq .kind "Job" }}
  {{- $_ := set .spec.template.metadata "labels" (omit .spec.template.metadata.labels "controller-uid" "batch.kubernetes.io/controller-uid") }}
  {{- $_ := set $hook "spec" (dict "completions" 0 "template" .spec.template) }}
{{- else if eq .kind "Service" }}
  {{- range .spec.ports }}{{ $_ := unset . "nodePort" }}{{ end }}
  {{- $_ := set $hook "spec" (merge (dict "clusterIP" "None") (pick .spec "ports" "selector")) }}
{{- end }}
{{- toYaml $hook }}
{{- end }}

{{- /*
Prints when the failed upgrades since the last successful revision began, according to Helm's records. Prints nothing if
there are none, or if they are not in this namespace. After a failed installation, Helm deletes the objects itself.
*/}}
{{- define "quoll.inventory.failingSince" }}
{{- $since := "" }}
{{- $failed := true }}
{{- range $revision := untilStep (sub .Release.Revision 1 | int) 0 -1 }}
  {{- if $failed }}
    {{- $name := printf "sh.helm.release.v1.%s.v%d" $.Release.Name $revision }}
    {{- $record := lookup "v1" "ConfigMap" $.Release.Namespace $name }}
    {{- if not $record }}{{ $record = lookup "v1" "Secret" $.Release.Namespace $name }}{{ end }}
    {{- $failed = eq (dig "metadata" "labels" "status" "" $record) "failed" }}
    {{- if $failed }}{{ $since = ternary "" $record.metadata.creationTimestamp (eq $revision 1) }}{{ end }}
  {{- end }}
{{- end }}
{{- $since }}
{{- end }}

{{- if .Quoll.cluster }}
{{- $name := print .Quoll.name "-inventory" }}
{{- $objects := list }}
{{- range list "backup" "console" "dns" "kernel-proxy" "monitoring" "network-policy" "proxy" "publish" "sync" "xds" }}
  {{- range regexSplit "(?m)^---$" (include (printf "%s/%s.yaml" $.Template.BasePath .) $) -1 }}
    {{- with fromYaml . }}
      {{- $objects = append $objects (join " " (list .apiVersion .kind (.metadata.namespace | default "-") .metadata.name)) }}
    {{- end }}
  {{- end }}
{{- end }}
apiVersion: v1
kind: ConfigMap
{{ include "quoll.metadata" (list . "inventory" $name) }}
data:
  objects: {{ join "\n" $objects | quote }}

{{- $dropped := lookup "v1" "ConfigMap" .Release.Namespace $name | dig "data" "objects" "" | splitList "\n" | compact }}
{{- range $objects }}{{ $dropped = without $dropped . }}{{ end }}
{{- $since := "" }}
{{- if $dropped }}{{ $since = include "quoll.inventory.failingSince" . }}{{ end }}
{{- range $dropped }}
  {{- $id := splitList " " . | compact }}
  {{- if and $since (eq (len $id) 4) ($.Capabilities.APIVersions.Has (print (first $id) "/" (first (rest $id)))) }}
    {{- $object := lookup (index $id 0) (index $id 1) (index $id 2 | trimPrefix "-") (index $id 3) }}
    {{- $metadata := $object.metadata | default dict }}
    {{- $annotations := $metadata.annotations | default dict }}
    {{- $release := get $annotations "meta.helm.sh/release-name" | default (get $annotations "quoll.dev/placeholder-of") }}
    {{- $owned := and (eq $release $.Release.Name) (eq (get $annotations "meta.helm.sh/release-namespace") $.Release.Namespace)
                      (eq (dig "labels" "app.kubernetes.io/managed-by" "" $metadata) $.Release.Service) }}
    {{- $abandoned := and $owned (ge (get $metadata "creationTimestamp") $since) }}
    {{- if and $abandoned (not $metadata.deletionTimestamp) (not (get $annotations "helm.sh/resource-policy")) }}
---
{{ include "quoll.inventory.removal" $object }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

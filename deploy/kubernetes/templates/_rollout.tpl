{{- /*
Sets in .Quoll:

  statefulSet   the StatefulSet of that name in the cluster, which may be Bitnami's
  running       the same, if it is this chart's
  record        the servers' ConfigMap NAME-ensemble
  servers       its pods by name, and down the names of those that should be ready and are not
  neverServed   it exists, its servers have not formed an ensemble, and deleting it would keep the claims
  bootstrapped  it exists, and its servers have formed an ensemble
*/}}
{{- define "quoll.findServers" }}
{{- $q := .Quoll }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $q.name }}
{{- $_ := set $q "statefulSet" $running }}
{{- $_ := set $q "record" (lookup "v1" "ConfigMap" .Release.Namespace (print $q.name "-ensemble")) }}
{{- $component := dig "spec" "selector" "matchLabels" "app.kubernetes.io/component" "" $running }}
{{- if or (not (include "quoll.owns" (list . $running))) (ne $component "server") }}
  {{- $running = dict }}
{{- end }}
{{- $servers := dict }}
{{- $down := list }}
{{- $started := false }}
{{- $replicas := dig "spec" "replicas" 0 $running | int }}
{{- range until $replicas }}
  {{- $name := printf "%s-%d" $q.name . }}
  {{- $pod := lookup "v1" "Pod" $.Release.Namespace $name }}
  {{- $ready := false }}
  {{- range dig "status" "conditions" list $pod }}
    {{- $ready = or $ready (and (eq .type "Ready") (eq .status "True") (not $pod.metadata.deletionTimestamp)) }}
  {{- end }}
  {{- range dig "status" "containerStatuses" list $pod }}
    {{- $started = or $started (and (eq .name "quoll") (hasKey .state "running")) }}
  {{- end }}
  {{- if $pod }}{{ $_ := set $servers $name $pod }}{{ end }}
  {{- if not $ready }}{{ $down = append $down $name }}{{ end }}
{{- end }}
{{- /* The ConfigMap may have been deleted. Without it, a running server may be serving although its pod is not ready. */}}
{{- $state := dig "data" "state" (ternary "unknown" "founding" $started) $q.record }}
{{- $keepsClaims := ne (dig "spec" "persistentVolumeClaimRetentionPolicy" "whenDeleted" "" $running) "Delete" }}
{{- $_ := set $q "running" $running }}
{{- $_ := set $q "servers" $servers }}
{{- $_ := set $q "down" $down }}
{{- $_ := set $q "bootstrapped" (and (not (empty $running)) (eq $state "founded")) }}
{{- $_ := set $q "neverServed" (and (gt $replicas 0) (eq (len $down) $replicas) (eq $state "founding") $keepsClaims) }}
{{- end }}

{{- /* Sets serverPod, the servers' pod template, and restarts, whether this upgrade changes it. */}}
{{- define "quoll.planRollout" }}
{{- $q := .Quoll }}
{{- $_ := set $q "serverPod" (include "quoll.pod" (list . "server" .Values (include "quoll.server.pod" .))) }}
{{- $_ := set $q "restarts" (ne (sha256sum $q.serverPod) (dig "metadata" "annotations" "checksum/pod" "" $q.running)) }}
{{- $outdated := false }}
{{- range $q.servers }}
  {{- $outdated = or $outdated (ne (get .metadata.labels "controller-revision-hash") (dig "status" "updateRevision" "" $q.running)) }}
{{- end }}
{{- $resumes := and $outdated (eq (dig "spec" "updateStrategy" "type" "" $q.running) "OnDelete") }}
{{- if and (or $q.restarts $resumes) (gt (int .Values.replicas) 0) (ne (toString .Values.updateStrategy.type) "OnDelete") }}
  {{- include "quoll.checkQuorum" . }}
{{- end }}
{{- include "quoll.checkShrink" . }}
{{- end }}

{{- /* The servers would continue with fewer voters than requested, or stop if no ready one remains. */}}
{{- define "quoll.checkShrink" }}
{{- $voters := min 5 (dig "spec" "replicas" 0 .Quoll.running) | int }}
{{- $staying := int .Values.replicas }}
{{- $ready := 0 }}
{{- $missing := list }}
{{- range until $voters }}
  {{- $pod := printf "%s-%d" $.Quoll.name . }}
  {{- if not (has $pod $.Quoll.down) }}
    {{- $ready = add1 $ready }}
  {{- else if lt . $staying }}
    {{- $missing = append $missing $pod }}
  {{- end }}
{{- end }}
{{- if and $missing (lt $staying $voters) (gt (mul 2 $ready) $voters) (ge (mul 2 (len $missing)) $staying) }}
  {{- fail (printf "cannot scale down to %d: the remaining servers have no quorum: not ready: %s. Repair that first" $staying (join " " $missing)) }}
{{- end }}
{{- end }}

{{- /*
A rollout goes from the last pod to the first, and waits for each. It replaces a failed pod at the end first, but takes
a ready one down regardless of failed pods before it. Only the first five servers vote.
*/}}
{{- define "quoll.checkQuorum" }}
{{- $q := .Quoll }}
{{- $voters := min 5 (dig "spec" "replicas" 0 $q.running) | int }}
{{- $quorum := add1 (div $voters 2) }}
{{- $partition := dig "rollingUpdate" "partition" 0 .Values.updateStrategy | int }}
{{- $ready := 0 }}
{{- $before := list }}
{{- $missing := list }}
{{- range until $voters }}
  {{- $pod := printf "%s-%d" $q.name . }}
  {{- if has $pod $q.down }}
    {{- $before = append $before $pod }}
  {{- else }}
    {{- $ready = add1 $ready }}
    {{- if ge . $partition }}{{ $missing = $before }}{{ end }}
  {{- end }}
{{- end }}
{{- if and $missing (ge $ready $quorum) (le (sub $voters (len $missing)) $quorum) }}
  {{- $pods := join " " $missing }}
  {{- $kubectl := print "kubectl -n " .Release.Namespace }}
  {{- fail (join "\n  " (list
        (printf "cannot restart the servers without losing the quorum: not ready: %s. Repair that first. If this upgrade is the repair, take these steps:" $pods)
        (printf `%s patch statefulset %s -p '{"spec":{"updateStrategy":{"rollingUpdate":null}}}'` $kubectl $q.name)
        "repeat the upgrade with --set updateStrategy.type=OnDelete"
        (printf "%s delete pod %s" $kubectl $pods)
        "when all servers are ready, repeat the upgrade with --set updateStrategy.type=RollingUpdate")) }}
{{- end }}
{{- end }}

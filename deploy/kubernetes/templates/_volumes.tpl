{{- /*
Takes the root context, a component's storageClass value, and the spec of its claim or claim template in the cluster.
A claim's class cannot change, so a global class does not apply to one that was created without it.
*/}}
{{- define "quoll.storageClass" }}
{{- $global := (first .).Values.global | default dict }}
{{- $class := $global.storageClass | default $global.defaultStorageClass | default "" }}
{{- if and $class (last .) }}
  {{- $class = include "quoll.classOf" (last .) }}
{{- end }}
{{- index . 1 | default $class }}
{{- end }}

{{- /* The class in a claim's spec, written as in the values. */}}
{{- define "quoll.classOf" }}
{{- if hasKey . "storageClassName" }}{{ .storageClassName | default "-" }}{{ end }}
{{- end }}

{{- /* Takes the size and the storage class. */}}
{{- define "quoll.claimSpec" -}}
accessModes: [ReadWriteOnce]
resources: {requests: {storage: {{ first . | toJson }}}}
{{- with last . }}
storageClassName: {{ ternary "" . (eq . "-") | quote }}
{{- end }}
{{- end }}

{{- /* A quantity as a number. The API server rewrites quantities, such as 1024Mi to 1Gi. */}}
{{- define "quoll.number" }}
{{- $unit := regexFind "[A-Za-z]*$" (toString .) }}
{{- $factors := dict "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "E" 1e18
      "Ki" 0x400 "Mi" 0x100000 "Gi" 0x40000000 "Ti" 0x10000000000 "Pi" 0x4000000000000 "Ei" 0x1000000000000000 }}
{{- mulf (trimSuffix $unit (toString .)) (get $factors $unit | default 1) }}
{{- end }}

{{- /* Prints "true" for a claim from the cluster that has no volume and names no source of data. */}}
{{- define "quoll.unbound" }}
{{- if and (eq (dig "status" "phase" "" .) "Pending") (not (pick .spec "volumeName" "selector" "dataSource" "dataSourceRef")) }}true{{ end }}
{{- end }}

{{- /* The names of the servers' claims in the cluster, as JSON. */}}
{{- define "quoll.serverClaims" }}
{{- $names := include "quoll.claimsOf" (list . .Quoll.name) | fromJsonArray }}
{{- if include "quoll.separateLog" . }}
  {{- $names = concat $names (include "quoll.claimsOf" (list . (print "log-" .Quoll.name)) | fromJsonArray) }}
{{- end }}
{{- toJson $names }}
{{- end }}

{{- define "quoll.separateLog" }}
{{- if and .Values.bitnami.enabled .Values.bitnami.dataLogDir }}true{{ end }}
{{- end }}

{{- /* Sets storageClass, backupClass and claimChanges, the values that differ from the StatefulSet's claim template. */}}
{{- define "quoll.findVolumes" }}
{{- $q := .Quoll }}
{{- $template := dig "spec" "volumeClaimTemplates" list $q.running | first | default dict }}
{{- $backup := dig (print $q.name "-backup") dict $q.claims }}
{{- $_ := set $q "storageClass" (include "quoll.storageClass" (list . .Values.persistence.storageClass (ternary dict $template.spec $q.neverServed))) }}
{{- $_ := set $q "backupClass" (include "quoll.storageClass" (list . .Values.backup.storageClass (ternary $backup.spec dict (empty (include "quoll.unbound" $backup))))) }}
{{- $changes := dict }}
{{- with $template }}
  {{- $size := .spec.resources.requests.storage }}
  {{- if ne (include "quoll.number" $size) (include "quoll.number" $.Values.storage) }}
    {{- $_ := set $changes "storage" $size }}
  {{- end }}
  {{- if ne (include "quoll.classOf" .spec) $q.storageClass }}
    {{- $_ := set $changes "persistence.storageClass" (include "quoll.classOf" .spec) }}
  {{- end }}
  {{- range $key := list "labels" "annotations" }}
    {{- $old := get $template.metadata $key | default dict }}
    {{- if ne (toJson $old) (get $.Values.persistence $key | default dict | toJson) }}
      {{- $_ := set $changes (print "persistence." $key) $old }}
    {{- end }}
  {{- end }}
{{- end }}
{{- $_ := set $q "claimChanges" $changes }}
{{- end }}

{{- /* Kubernetes would refuse the StatefulSet too, but without a remedy, and after Helm has changed the other objects. */}}
{{- define "quoll.checkVolumes" }}
{{- $q := .Quoll }}
{{- if and $q.claimChanges (not $q.neverServed) }}
  {{- $kubectl := print "kubectl -n " .Release.Namespace }}
  {{- $steps := list (printf "%s delete statefulset %s --cascade=orphan" $kubectl $q.name) }}
  {{- with $q.claimChanges.storage }}
    {{- if lt (include "quoll.number" $.Values.storage | float64) (include "quoll.number" . | float64) }}
      {{- fail (printf "cannot shrink the servers' volumes from %s to %v: set storage=%s" . $.Values.storage .) }}
    {{- end }}
    {{- $patch := dict "spec" (dict "resources" (dict "requests" (dict "storage" $.Values.storage))) | toJson }}
    {{- $steps = prepend $steps (printf "%s patch pvc %s -p '%s'" $kubectl (include "quoll.serverClaims" $ | fromJsonArray | join " ") $patch) }}
  {{- end }}
  {{- fail (printf "cannot change the claim template of a StatefulSet, which has %s. Restore these values, or run the following and repeat the upgrade. The servers keep running, and existing claims keep their class, labels and annotations.\n  %s" (toJson $q.claimChanges) (join "\n  " $steps)) }}
{{- end }}
{{- end }}

{{- /* Kubernetes cannot change the class or size of a claim that has no volume, so the new values would have no effect. */}}
{{- define "quoll.checkPendingClaims" }}
{{- $q := .Quoll }}
{{- $backup := print $q.name "-backup" }}
{{- $recreate := and $q.neverServed (not (empty $q.claimChanges)) }}
{{- $wanted := dict }}
{{- if and .Values.backup.enabled (not .Values.backup.volume) }}
  {{- $_ := set $wanted $backup (list .Values.backup.storage $q.backupClass) }}
{{- end }}
{{- if or $recreate (not $q.running) }}
  {{- range include "quoll.serverClaims" . | fromJsonArray }}
    {{- $_ := set $wanted . (list $.Values.storage $q.storageClass) }}
  {{- end }}
{{- end }}
{{- /* A claim that named no class has the cluster's default, so its own class does not tell whether a value was removed. */}}
{{- $serversHadClass := or (get $q.claimChanges "persistence.storageClass") (dig "metadata" "annotations" "quoll.dev/storage-class" "" $q.prefixRecord) }}
{{- $pending := list }}
{{- range $claim := $q.claims }}
  {{- with get $wanted $claim.metadata.name }}
    {{- $hadClass := ternary $serversHadClass (dig "metadata" "annotations" "quoll.dev/storage-class" "" $claim) (ne $claim.metadata.name $backup) }}
    {{- $otherClass := and (or (last .) $hadClass) (ne (last .) (include "quoll.classOf" $claim.spec)) }}
    {{- $otherSize := ne (include "quoll.number" (first .)) (include "quoll.number" $claim.spec.resources.requests.storage) }}
    {{- $ours := eq (dig "metadata" "labels" "app.kubernetes.io/name" "" $claim) $q.name }}
    {{- if and $ours (include "quoll.unbound" $claim) (or $otherClass $otherSize) }}
      {{- $pending = append $pending (print "pvc/" $claim.metadata.name) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if $pending }}
  {{- /* The StatefulSet would create the claims again with the old values. */}}
  {{- $objects := ternary (prepend $pending (print "statefulset/" $q.name)) $pending $recreate }}
  {{- fail (printf "cannot change the storage class or size of a pending claim. Check that these claims are still pending, delete them, and repeat the command:\n  kubectl -n %s delete %s" .Release.Namespace (join " " $objects)) }}
{{- else if $recreate }}
  {{- fail (printf "cannot change the claim template of a StatefulSet. Its servers have never been ready, so delete it and repeat the command; its claims remain:\n  kubectl -n %s delete statefulset/%s" .Release.Namespace $q.name) }}
{{- end }}
{{- end }}

{{- include "quoll.init" . }}
{{- /*
Records the name prefix, as the only key of an immutable ConfigMap that outlives the release, as the claims do.

The servers refer to that key, so they do not start with another prefix, however the chart was rendered. The API server
also refuses the change, but `kubectl apply` continues after that error. With `lookup`, quoll.checkRename refuses first.

The record is a hook only where Helm has to replace it: earlier charts created it as a hook, which Helm cannot adopt, and
an earlier installation may have had another prefix. A first record must not be a hook, which `--no-hooks` omits.
*/}}
{{- $name := include "quoll.prefixRecord" . }}
{{- $old := .Quoll.prefixRecord }}
{{- $annotations := dict "argocd.argoproj.io/sync-wave" "-1" "quoll.dev/storage-class" .Quoll.storageClass }}
{{- if and $old (or (dig "metadata" "annotations" "helm.sh/hook" "" $old) (not (dig "data" .Quoll.name "" $old))) }}
  {{- $annotations = merge $annotations (dict "helm.sh/hook" "pre-install,pre-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation") }}
{{- end }}
apiVersion: v1
kind: ConfigMap
{{ include "quoll.metadata" (list . "server" $name (dict "keep" true "annotations" $annotations)) }}
immutable: true
data:
  {{ quote .Quoll.name }}: {{ quote .Quoll.name }}

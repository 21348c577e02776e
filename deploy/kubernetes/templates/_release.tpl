{{- /*
Every template includes quoll.init first. It completes .Values and sets .Quoll, once per rendering:

  name                prefix of all names
  peers               the headless Service in the cluster; empty before the installation and without `lookup`
  ensembleOnly        the release began with the chart that had only the ensemble
  sync, dns, protect  the switches that depend on that
  passwords           whether the release needs the Secret; secret is its name, and secretData its generated content
  tls                 "", or tls.mode
*/}}
{{- define "quoll.init" }}
{{- if not (hasKey . "Quoll") }}
  {{- include "quoll.completeValues" . }}
  {{- $q := dict }}
  {{- $_ := set . "Quoll" $q }}
  {{- include "quoll.findRelease" . }}
  {{- range $key, $value := dict "sync" .Values.sync.enabled "dns" .Values.dns.enabled "protect" .Values.sync.protect }}
    {{- $_ := set $q $key (ternary $value (not $q.ensembleOnly) (kindIs "bool" $value)) }}
  {{- end }}
  {{- $_ := set $q "protect" (and $q.sync $q.protect) }}
  {{- $_ := set $q "passwords" (or $q.protect .Values.backup.enabled .Values.console.enabled) }}
  {{- $_ := set $q "secret" (.Values.auth.existingSecret | default (print $q.name "-auth")) }}
  {{- if and $q.passwords (not .Values.auth.existingSecret) }}
    {{- include "quoll.generatePasswords" . }}
  {{- end }}
  {{- $_ := set $q "tls" (ternary (.Values.tls.mode | default "require") "" (eq (toString .Values.tls.enabled) "true")) }}
  {{- include "quoll.check" . }}
{{- end }}
{{- end }}

{{- define "quoll.completeValues" }}
{{- $defaults := .Files.Get "files/defaults.yaml" | fromYaml }}
{{- /* For these three, an empty value has always meant the default. */}}
{{- range $key, $value := dict "replicas" .Values.replicas "storage" .Values.storage "resources" .Values.resources }}
  {{- if or (kindIs "invalid" $value) (eq (toString $value) "") }}
    {{- $_ := set $.Values $key (index $defaults $key) }}
  {{- end }}
{{- end }}
{{- if not .Values.defaultsLoaded }}
  {{- include "quoll.addDefaults" (list .Values $defaults) }}
{{- end }}
{{- include "quoll.dropNulls" .Values }}
{{- range $key, $value := $defaults }}
  {{- if and (kindIs "map" $value) (not (hasKey $.Values $key)) }}
    {{- $_ := set $.Values $key dict }}
  {{- end }}
{{- end }}
{{- end }}

{{- /* Unlike `merge`, this keeps false, 0 and null. */}}
{{- define "quoll.addDefaults" }}
{{- $values := first . }}
{{- range $key, $default := last . }}
  {{- if not (hasKey $values $key) }}
    {{- $_ := set $values $key $default }}
  {{- else if and (kindIs "map" $default) (kindIs "map" (index $values $key)) }}
    {{- include "quoll.addDefaults" (list (index $values $key) $default) }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "quoll.dropNulls" }}
{{- range $key, $value := . }}
  {{- if kindIs "invalid" $value }}
    {{- $_ := unset $ $key }}
  {{- else if and (kindIs "map" $value) (ne $key "global") }}
    {{- include "quoll.dropNulls" $value }}
  {{- end }}
{{- end }}
{{- end }}

{{- /*
The first chart named everything "quoll", whatever the release, and such a release keeps that name.
The Service identifies it, because the StatefulSet is absent while its volumes are enlarged.
*/}}
{{- define "quoll.findRelease" }}
{{- $name := ternary .Release.Name (print .Release.Name "-quoll") (contains "quoll" .Release.Name) | replace "." "-" }}
{{- if not (regexMatch "^[a-z]" $name) }}
  {{- $name = print "quoll-" $name }}
{{- end }}
{{- if gt (len $name) 40 }}
  {{- $name = printf "%s-%s" (trunc 33 $name) (sha256sum $name | trunc 6) }}
{{- end }}
{{- $first := lookup "v1" "Service" .Release.Namespace "quoll-peers" }}
{{- $ours := eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $first) .Release.Name }}
{{- $ensembleOnly := and $ours (or (not (dig "metadata" "labels" "helm.sh/chart" "" $first))
                                   (dig "metadata" "annotations" "quoll.dev/ensemble-only" "" $first)) }}
{{- $name = .Values.fullnameOverride | default (ternary "quoll" $name (not (empty $ensembleOnly))) }}
{{- if and $ours (ne $name "quoll") }}
  {{- fail (printf "cannot rename the release's objects from quoll to %s: the servers would start with empty volumes; set fullnameOverride=quoll" $name) }}
{{- end }}
{{- $_ := set .Quoll "name" $name }}
{{- $_ := set .Quoll "ensembleOnly" (not (empty $ensembleOnly)) }}
{{- $_ := set .Quoll "peers" (lookup "v1" "Service" .Release.Namespace (print $name "-peers")) }}
{{- end }}

{{- /*
Sync authenticates with SASL, so the registry's ACLs name the user and not a hash of its password. A new password
therefore locks nobody out: not after a reinstallation on kept volumes, and not after a restore elsewhere.
*/}}
{{- define "quoll.generatePasswords" }}
{{- $old := lookup "v1" "Secret" .Release.Namespace .Quoll.secret }}
{{- $data := dict }}
{{- range list "sync-password" "super-password" "console-password" }}
  {{- $_ := set $data . (dig "data" . "" $old | b64dec | default (randAlphaNum 32)) }}
{{- end }}
{{- $_ := set $data "super-digest" (include "quoll.digest" (print "super:" (get $data "super-password"))) }}
{{- $module := "org.apache.zookeeper.server.auth.DigestLoginModule" }}
{{- $_ := set $data "jaas.conf" (printf "Server {\n    %s required user_sync=%q;\n};\n" $module (get $data "sync-password")) }}
{{- $_ := set .Quoll "secretData" $data }}
{{- end }}

{{- /* SHA-1 in base64. Helm has it only in hexadecimal, of which three digits make two characters. */}}
{{- define "quoll.digest" }}
{{- $alphabet := splitList "" "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/" }}
{{- $text := "" }}
{{- range regexFindAll "..." (print (sha1sum .) "00") -1 }}
  {{- $bits := int (print "0x" .) }}
  {{- $text = print $text (index $alphabet (div $bits 64)) (index $alphabet (mod $bits 64)) }}
{{- end }}
{{- trunc 27 $text }}=
{{- end }}

{{- /* Combinations that values.schema.json cannot judge. */}}
{{- define "quoll.check" }}
{{- $tls := .Values.tls }}
{{- if not .Values.image }}
  {{- fail "image is required: set it to the image that you pushed, such as registry.example.org/quoll:0.1.0; see docs/kubernetes.md" }}
{{- end }}
{{- if and (not .Quoll.tls) (or $tls.existingSecret $tls.clientAuth ($tls.certManager).issuerRef) (not .Quoll.peers) }}
  {{- fail "TLS is configured but off: set tls.enabled=true, or remove tls.existingSecret, tls.clientAuth and tls.certManager.issuerRef" }}
{{- end }}
{{- if and .Quoll.tls $tls.clientAuth $tls.existingSecret (not $tls.existingClientSecret) }}
  {{- fail "tls.existingClientSecret is required with tls.clientAuth and tls.existingSecret: sync, DNS and the other clients need a certificate" }}
{{- end }}
{{- $modes := list "" "accept" "prefer" "require" }}
{{- $steps := dict "" 0 "accept" 1 "prefer" 2 "require" 3 }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace .Quoll.name }}
{{- $from := get $steps (dig "spec" "template" "metadata" "annotations" "quoll.dev/tls-mode" "" $running) }}
{{- $change := sub (get $steps .Quoll.tls) $from }}
{{- if and (gt (int (dig "spec" "replicas" 0 $running)) 1) (gt (mul $change $change) 1) }}
  {{- fail (printf "cannot change TLS in one step: restarted servers could not reach the others. Upgrade with tls.enabled=true and tls.mode=%s first, and wait for the rollout; the order is off, accept, prefer, require" (index $modes (add $from (ternary 1 -1 (gt $change 0))))) }}
{{- end }}
{{- if and .Values.proxy.enabled (not .Values.proxy.maps) }}
  {{- fail "proxy.maps is required with proxy.enabled, such as [{name: tcp-db, port: 5432, target: 'db.shop:sql'}]" }}
{{- end }}
{{- if and (.Values.proxy.service).nodePort (gt (len (.Values.proxy.maps | default list)) 1) }}
  {{- fail "proxy.service.nodePort needs a single entry in proxy.maps" }}
{{- end }}
{{- if and (not .Values.restore.volume) (or .Values.restore.path .Values.restore.logVolume .Values.restore.logPath) }}
  {{- fail "restore.volume is required with the other restore values" }}
{{- end }}
{{- if and .Values.restore.volume .Quoll.peers (not (dig "metadata" "annotations" "quoll.dev/restored" "" .Quoll.peers)) }}
  {{- fail "restore.volume applies only to a new installation: uninstall the release, delete its data claims, and install it again" }}
{{- end }}
{{- end }}

{{- include "quoll.init" . }}
{{- /*
A cluster IP for each server. A pod's own name leads to an address that dies with the pod, and clients wait there until
their sessions expire. A Service without a ready pod refuses connections, so they try the next server at once.

The Services are kept, because clients still use them after a scale-down or a rollback. Their component label differs
from that of the servers, so that a ServiceMonitor does not find each server once more.
*/}}
{{- range $pod, $name := .Quoll.serverServices }}
---
apiVersion: v1
kind: Service
{{ include "quoll.metadata" (list $ "server-service" $name (dict "keep" true "annotations" (dict "quoll.dev/server" $pod))) }}
spec:
  {{- include "quoll.ipFamilies" $ }}
  selector: {{- include "quoll.selector" (list $ "server") | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $pod }}
  ports:
  - {name: tcp-client, protocol: TCP, port: 2181, targetPort: client}
{{- end }}

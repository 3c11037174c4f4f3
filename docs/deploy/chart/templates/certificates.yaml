{{- if .Values.tls.issuerRef }}
{{- $name := include "distcache.name" . }}
{{- range $i := until (int .Values.replicas) }}
{{- $pod := print $name "-" $i }}
{{- $hosts := print $pod "." $name " " (include "distcache.hosts" $) | splitList " " }}
---
{{ include "distcache.certificate" (dict "root" $ "holder" $pod "role" "node" "hosts" $hosts) }}
{{- end }}
{{- if .Values.backup.enabled }}
---
{{ include "distcache.certificate" (dict "root" . "holder" "backup" "role" "admin") }}
{{- end }}
{{- end }}

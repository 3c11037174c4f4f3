{{- /*
The generated Secrets outlive the release, like the nodes' volumes, and an upgrade reuses their contents. They are
immutable because "helm template" cannot look them up: the API server then refuses the newly generated contents.
*/}}
{{- $name := include "distcache.name" . }}
{{- if and (include "distcache.caSecret" .) (not .Values.tls.caSecret) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-ca
  annotations: {helm.sh/resource-policy: keep}
immutable: true
data:
  {{- with (lookup "v1" "Secret" .Release.Namespace (print $name "-ca")).data }}
  {{- toYaml . | nindent 2 }}
  {{- else }}
  {{- if lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
  {{- fail (printf "the running nodes would refuse a new CA: restore the Secret %s-ca, or repeat the tls value of the installation" $name) }}
  {{- end }}
  {{- $ca := genCAWithKey $name 3650 (genPrivateKey "ecdsa") }}
  ca-key.pem: {{ b64enc $ca.Key }}
  ca.pem: {{ b64enc $ca.Cert }}
  {{- end }}
{{- end }}
{{- if and .Values.redis.enabled (not .Values.redis.passwordSecret) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-redis
  annotations: {helm.sh/resource-policy: keep}
immutable: true
data:
  {{- with (lookup "v1" "Secret" .Release.Namespace (print $name "-redis")).data }}
  {{- toYaml . | nindent 2 }}
  {{- else }}
  password: {{ randAlphaNum 32 | b64enc }}
  {{- end }}
{{- end }}

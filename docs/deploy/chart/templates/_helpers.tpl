{{/* distcache.name is the name of the StatefulSet, and the prefix of all other names. */}}
{{- define "distcache.name" -}}
{{- if .Values.fullnameOverride -}}
{{ .Values.fullnameOverride }}
{{- else if ne .Chart.Name "distcache" -}}
{{ .Release.Name }}-{{ .Chart.Name | lower | replace "_" "-" }}
{{- else -}}
{{ include "distcache.nameWithoutAlias" . }}
{{- end }}
{{- end }}

{{- define "distcache.nameWithoutAlias" -}}
{{ .Release.Name }}{{ if not (contains "distcache" .Release.Name) }}-distcache{{ end }}
{{- end }}

{{/* distcache.hosts lists the names under which clients reach any node, separated by spaces. */}}
{{- define "distcache.hosts" -}}
{{- $name := include "distcache.name" . -}}
{{ $name }} {{ $name }}.{{ .Release.Namespace }} {{ $name }}.{{ .Release.Namespace }}.svc
{{- end }}

{{/* distcache.caSecret names the Secret from whose CA the pods issue certificates. It is empty if they issue none. */}}
{{- define "distcache.caSecret" -}}
{{- if not (or .Values.tls.secret .Values.tls.issuerRef) -}}
{{ .Values.tls.caSecret | default (print (include "distcache.name" .) "-ca") }}
{{- end }}
{{- end }}

{{- define "distcache.passwordSecret" -}}
{{ .Values.redis.passwordSecret | default (print (include "distcache.name" .) "-redis") }}
{{- end }}

{{/* distcache.previousReplicas is the size of the StatefulSet before this upgrade, or 0 if there is none. */}}
{{- define "distcache.previousReplicas" -}}
{{ lookup "apps/v1" "StatefulSet" .Release.Namespace (include "distcache.name" .) | dig "spec" "replicas" 0 }}
{{- end }}

{{/* distcache.pod has the fields that the pods of the nodes and of the backups share. */}}
{{- define "distcache.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" }}
{{- with get $.Values $field }}
{{ $field }}: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}

{{/* distcache.container has the fields that all containers share. */}}
{{- define "distcache.container" -}}
image: {{ required "image is not set: add --set image=REGISTRY/distcache:VERSION, or --reset-then-reuse-values for an upgrade" .Values.image | quote }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* distcache.toolResources is for containers that run dc_admin. */}}
{{- define "distcache.toolResources" -}}
resources:
  requests: {cpu: 100m, memory: 64Mi}
  limits: {memory: 256Mi}
{{- end }}

{{/* distcache.bindPod is a pod that mounts the claim of the backups, and exits. */}}
{{- define "distcache.bindPod" -}}
{{ include "distcache.pod" . }}
restartPolicy: Never
containers:
  - name: dc-admin
    {{- include "distcache.container" . | nindent 4 }}
    {{- include "distcache.toolResources" . | nindent 4 }}
    command: [/usr/bin/dc_admin, -version]
    volumeMounts:
      - {name: backups, mountPath: /backup}
volumes:
  - name: backups
    persistentVolumeClaim: {claimName: {{ include "distcache.name" . }}-backup}
{{- end }}

{{- define "distcache.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .className }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests: {storage: {{ .size }}}
{{- end }}

{{/* distcache.authSecret names the certificate of -redis-auth, or is empty. "--reuse-values" may leave out redis.auth. */}}
{{- define "distcache.authSecret" -}}
{{ dig "auth" "tlsSecret" "" .Values.redis }}
{{- end }}

{{/* distcache.validate makes the checks that the schema cannot make, or cannot explain. */}}
{{- define "distcache.validate" -}}
{{- $name := include "distcache.name" . }}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,44}$" $name) }}
{{- fail (printf "the name %s must start with a letter, and have no dots and at most 45 characters: choose another release name, or set fullnameOverride" $name) }}
{{- end }}
{{- /* The chart of version 0.5.0 ignored its alias, and did not label its StatefulSet. */}}
{{- $oldName := include "distcache.nameWithoutAlias" . }}
{{- if and .Release.IsUpgrade (ne $name $oldName) (not .Values.fullnameOverride) }}
{{- $old := lookup "apps/v1" "StatefulSet" .Release.Namespace $oldName }}
{{- if and $old (not (dig "metadata" "labels" "app" "" $old)) }}
{{- fail (printf "the cluster %s would be replaced by the empty cluster %s: set %s.fullnameOverride to the name that you want" $oldName $name .Chart.Name) }}
{{- end }}
{{- end }}
{{- if gt (len (compact (values .Values.tls))) 1 }}
{{- fail "set only one of tls.caSecret, tls.secret and tls.issuerRef" }}
{{- end }}
{{- $managed := "admin advertise certs cluster data join listen memory node open-joins peer redis redis-auth redis-auth-cert redis-auth-key redis-password-file seal tls-ca tls-cert tls-key" }}
{{- range $flag, $_ := .Values.settings }}
{{- if has $flag (splitList " " $managed) }}
{{- fail (printf "settings.%s cannot be set, because the chart manages that flag" $flag) }}
{{- end }}
{{- end }}
{{- /* A majority of new nodes could bootstrap a second cluster, and stopping a majority of the nodes loses the quorum. */}}
{{- $from := include "distcache.previousReplicas" . | int }}
{{- $to := int .Values.replicas }}
{{- if and (ge $from 3) (or (gt $to (mul $from 2)) (le (mul $to 2) $from)) }}
{{- fail (printf "cannot scale from %d to %d nodes at once, because the nodes that stay would not be a quorum: scale to 5 first" $from $to) }}
{{- end }}
{{- end }}

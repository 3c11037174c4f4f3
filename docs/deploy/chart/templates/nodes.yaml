{{- include "distcache.validate" . }}
{{- $name := include "distcache.name" . }}
{{- $pods := list }}
{{- range $i := until 9 }}
{{- $pods = append $pods (print $name "-" $i) }}
{{- end -}}
# The list is not in the pod template, so that scaling restarts no node.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
data:
  cluster: >-
    {{- range $i, $pod := slice $pods 0 (int .Values.replicas) }}{{ if $i }},{{ end }}
    {{ $pod }}={{ $pod }}.{{ $name }}:7001
    {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
spec:
  maxUnavailable: 1 # keeps a quorum of two nodes out of three
  selector:
    matchLabels: {app: {{ $name }}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {app: {{ $name }}}
spec:
  serviceName: {{ $name }}
  replicas: {{ int .Values.replicas }}
  podManagementPolicy: Parallel # bootstrapping the cluster needs a majority of the pods running at the same time
  selector:
    matchLabels: {app: {{ $name }}}
  template:
    metadata:
      labels: {app: {{ $name }}}
      annotations:
        {{- $scrape := dict "prometheus.io/scrape" (not .Values.monitoring.enabled | toString) "prometheus.io/port" "9100" }}
        {{- $container := dict "kubectl.kubernetes.io/default-container" "node" }}
        {{- mergeOverwrite $scrape $container (.Values.podAnnotations | default dict) | toYaml | nindent 8 }}
    spec:
      {{- include "distcache.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ add .Values.stopTimeoutSeconds 30 }} # the preStop hook's timeout, plus 30 s
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        {{- with .Values.affinity }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app: {{ $name }}}
        {{- end }}
      {{- if include "distcache.caSecret" . }}
      {{- $hosts := print "$(POD)." $name " " (include "distcache.hosts" .) | splitList " " }}
      initContainers:
        {{- include "distcache.issuer" (dict "root" . "holder" "$(POD)" "role" "node" "hosts" $hosts) | nindent 8 }}
      {{- end }}
      containers:
        - name: node
          {{- include "distcache.container" . | nindent 10 }}
          env:
            - name: DC_SERVER_NODE
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            {{- /* The variable has a new name, because "kubectl apply" cannot turn a value into a valueFrom. */}}
            - name: CLUSTER
              valueFrom:
                configMapKeyRef: {name: {{ $name }}, key: cluster}
            - {name: DC_SERVER_CLUSTER, value: "$(CLUSTER)"}
            - {name: DC_SERVER_PEER, value: ":7001"}
            - {name: DC_SERVER_LISTEN, value: "TLS:9001"}
            - {name: DC_SERVER_REDIS, value: "TLS:6379{{ if .Values.redis.enabled }},IP:6380{{ end }}"}
            # Port 9100 is read-only. It serves /metrics and the live page.
            - {name: DC_SERVER_ADMIN, value: "IP:9100{{ if .Values.backup.enabled }},TLS:9101{{ end }}"}
            {{- include "distcache.certificateEnv" (dict "root" . "holder" "$(DC_SERVER_NODE)" "prefix" "DC_SERVER") | nindent 12 }}
            {{- if .Values.openJoins }}
            - {name: DC_SERVER_OPEN_JOINS, value: "true"}
            {{- end }}
            {{- if .Values.redis.enabled }}
            - {name: DC_SERVER_REDIS_PASSWORD_FILE, value: /redis/password}
            {{- end }}
            {{- if include "distcache.authSecret" . }}
            - {name: DC_SERVER_REDIS_AUTH, value: "TLS:6381"}
            - {name: DC_SERVER_REDIS_AUTH_CERT, value: /redis-auth/tls.crt}
            - {name: DC_SERVER_REDIS_AUTH_KEY, value: /redis-auth/tls.key}
            {{- end }}
            {{- if .Values.seal.secret }}
            - {name: DC_SERVER_SEAL, value: /seal/seal.key}
            {{- end }}
            {{- range $flag, $value := .Values.settings }}
            {{- /* Helm reads a number in a file as a float, which it would print as 1e+06. Kubernetes expands "$". */}}
            - name: DC_SERVER_{{ $flag | upper | replace "-" "_" }}
              value: {{ ternary (int64 $value) $value (kindIs "float64" $value) | toString | replace "$" "$$" | quote }}
            {{- end }}
          ports:
            - {name: clients, containerPort: 9001}
            - {name: peers, containerPort: 7001}
            - {name: redis, containerPort: 6379}
            - {name: metrics, containerPort: 9100}
            {{- if .Values.redis.enabled }}
            - {name: redis-plain, containerPort: 6380}
            {{- end }}
            {{- if include "distcache.authSecret" . }}
            - {name: redis-auth, containerPort: 6381}
            {{- end }}
            {{- if .Values.backup.enabled }}
            - {name: admin, containerPort: 9101}
            {{- end }}
          # A rollout deletes a pod even if another pod is down. Keep running until the quorum is safe.
          lifecycle:
            preStop:
              exec:
                command: [/usr/bin/dc_admin, check, -can-stop, -terminating, -timeout, {{ int .Values.stopTimeoutSeconds }}s]
          # A node with millions of sessions is slow to open its files. It gets periodSeconds times failureThreshold.
          startupProbe:
            exec: {command: [/usr/bin/dc_admin, check, -alive]}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: {{ div (add1 (.Values.startTimeoutSeconds | default 600)) 2 }}
            terminationGracePeriodSeconds: 30
          livenessProbe:
            exec: {command: [/usr/bin/dc_admin, check, -alive]}
            periodSeconds: 10
            timeoutSeconds: 5
            terminationGracePeriodSeconds: 30 # a stuck node does not wait for the quorum
          readinessProbe:
            exec: {command: [/usr/bin/dc_admin, check, -ready]}
            periodSeconds: 5
            timeoutSeconds: 5
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: sessions, mountPath: /var/lib/distcache}
            {{- include "distcache.certificateMounts" (dict "root" .) | nindent 12 }}
            {{- if .Values.redis.enabled }}
            - {name: redis, mountPath: /redis, readOnly: true}
            {{- end }}
            {{- if include "distcache.authSecret" . }}
            - {name: redis-auth, mountPath: /redis-auth, readOnly: true}
            {{- end }}
            {{- if .Values.seal.secret }}
            - {name: seal, mountPath: /seal, readOnly: true}
            {{- end }}
      volumes:
        {{- include "distcache.certificateVolumes" (dict "root" . "holders" $pods) | nindent 8 }}
        {{- if .Values.redis.enabled }}
        - name: redis
          secret: {secretName: {{ include "distcache.passwordSecret" . | quote }}, defaultMode: 0440}
        {{- end }}
        {{- with include "distcache.authSecret" . }}
        - name: redis-auth
          secret: {secretName: {{ quote . }}, defaultMode: 0440}
        {{- end }}
        {{- with .Values.seal.secret }}
        - name: seal
          secret: {secretName: {{ quote . }}, defaultMode: 0440}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: sessions
      spec:
        {{- include "distcache.claim" .Values.storage | nindent 8 }}

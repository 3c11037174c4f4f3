{{/*
These templates give a pod its certificate, from one of three sources: a CA in a Secret, finished certificates in a
Secret, or cert-manager. None of them depends on the number of replicas, so that scaling restarts no node.

Each template takes a dict. "root" is the chart's context, and "holder" is the name in the certificate.
*/}}

{{/* distcache.issuer is the init container that issues the certificate. "role" and "hosts" go into the certificate. */}}
{{- define "distcache.issuer" -}}
- name: issue-certificate
  {{- include "distcache.container" .root | nindent 2 }}
  {{- include "distcache.toolResources" . | nindent 2 }}
  command: [/usr/bin/dc_admin, certs, new, -force, -days, "825", -out, /certs, /ca, {{ .role }}]
  args: {{ prepend .hosts .holder | toJson }}
  env:
    - name: POD
      valueFrom:
        fieldRef: {fieldPath: metadata.name}
  volumeMounts:
    - {name: ca-with-key, mountPath: /ca, readOnly: true}
    - {name: certs, mountPath: /certs}
{{- end }}

{{/* distcache.certificateEnv names the certificate's files. "prefix" is DC_SERVER or DC_ADMIN. */}}
{{- define "distcache.certificateEnv" -}}
{{- $files := print "/certs/" .holder "-" }}
{{- $ca := print $files "ca.pem" }}
{{- if include "distcache.caSecret" .root }}
{{- $files = "/certs/" }}
{{- $ca = "/ca/ca.pem" }}
{{- else if .root.Values.tls.secret }}
{{- $ca = "/certs/ca.pem" }}
{{- end -}}
- {name: {{ .prefix }}_TLS_CA, value: "{{ $ca }}"}
- {name: {{ .prefix }}_TLS_CERT, value: "{{ $files }}cert.pem"}
- {name: {{ .prefix }}_TLS_KEY, value: "{{ $files }}key.pem"}
{{- end }}

{{- define "distcache.certificateMounts" -}}
- {name: certs, mountPath: /certs, readOnly: true}
{{- if include "distcache.caSecret" .root }}
- {name: ca, mountPath: /ca, readOnly: true}
{{- end }}
{{- end }}

{{/* distcache.certificateVolumes takes "holders", which lists every name that a pod with these volumes may have. */}}
{{- define "distcache.certificateVolumes" -}}
{{- $ca := include "distcache.caSecret" .root }}
{{- if $ca -}}
- name: certs
  emptyDir: {medium: Memory, sizeLimit: 1Mi}
- name: ca-with-key # mounted only in the init container
  secret: {secretName: {{ quote $ca }}, defaultMode: 0440}
- name: ca # may list several CAs while the CA is replaced
  secret:
    secretName: {{ quote $ca }}
    items: [{key: ca.pem, path: ca.pem}]
{{- else if .root.Values.tls.secret -}}
- name: certs
  secret: {secretName: {{ quote .root.Values.tls.secret }}, defaultMode: 0440}
{{- else -}}
- name: certs
  projected:
    defaultMode: 0440
    sources:
      {{- range $i, $holder := .holders }}
      - secret:
          name: {{ include "distcache.certificateName" (dict "root" $.root "holder" $holder) }}
          optional: {{ ge $i 3 }}
          items:
            - {key: ca.crt, path: {{ $holder }}-ca.pem}
            - {key: tls.crt, path: {{ $holder }}-cert.pem}
            - {key: tls.key, path: {{ $holder }}-key.pem}
      {{- end }}
{{- end }}
{{- end }}

{{/* distcache.certificateName names the holder's cert-manager Certificate, and its Secret. */}}
{{- define "distcache.certificateName" -}}
{{- $name := include "distcache.name" .root -}}
{{ $name }}-{{ trimPrefix (print $name "-") .holder }}-tls
{{- end }}

{{/* distcache.certificate is a cert-manager Certificate. "role" and "hosts" go into the certificate. */}}
{{- define "distcache.certificate" -}}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ include "distcache.certificateName" . }}
spec:
  secretName: {{ include "distcache.certificateName" . }}
  issuerRef: {{ toJson .root.Values.tls.issuerRef }}
  commonName: {{ .holder }}
  uris: ["distcache://{{ include "distcache.name" .root }}/{{ .role }}/{{ .holder }}"]
  {{- with .hosts }}
  dnsNames: {{ toJson . }}
  {{- end }}
  usages: [digital signature, server auth, client auth]
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
{{- end }}

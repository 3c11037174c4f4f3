# A web server's pod as containers.md describes it, with only the sidecar. The test fills in the command.
apiVersion: v1
kind: Pod
metadata:
  name: web
spec:
  automountServiceAccountToken: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: sidecar
      image: distcache
      command: ["COMMAND"]
      resources: {requests: {memory: 128Mi}}
      securityContext:
        allowPrivilegeEscalation: false
        capabilities: {drop: [ALL]}
      volumeMounts:
        - {name: certs, mountPath: /certs, readOnly: true}
        - {name: socket, mountPath: /run/distcache}
  volumes:
    - name: certs
      secret: {secretName: web-certs, defaultMode: 0440}
    - name: socket
      emptyDir: {}

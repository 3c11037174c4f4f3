# A pod that mounts the volume of a stopped node, so that "kubectl exec" can run dc_admin on the node's files. The
# guide containers.md has the procedures. Set the same image as the nodes have, and the node's claimName.

apiVersion: v1
kind: Pod
metadata:
  name: distcache-repair # has no label "app", so that the Service sends it no clients
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: repair
      image: distcache
      # The image has no "sleep". An in-memory server keeps the pod running, and does not touch the volume.
      args: [-memory, -listen, "IP:127.0.0.1:9001"]
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      volumeMounts:
        - {name: sessions, mountPath: /var/lib/distcache}
  volumes:
    - name: sessions
      persistentVolumeClaim: {claimName: sessions-distcache-1}

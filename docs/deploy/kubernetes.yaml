# A three-node distcache cluster for Kubernetes. The guide containers.md explains how to build the image,
# create the Secret that holds the certificates, and scale the cluster.
#
# In the source tree, "make manifest" generates this file from the chart and kubernetes-values.yaml.
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: distcache
spec:
  maxUnavailable: 1 # keeps a quorum of two nodes out of three
  selector:
    matchLabels: {app: distcache}
---
# The list is not in the pod template, so that scaling restarts no node.
apiVersion: v1
kind: ConfigMap
metadata:
  name: distcache
data:
  cluster: >-
    distcache-0=distcache-0.distcache:7001,
    distcache-1=distcache-1.distcache:7001,
    distcache-2=distcache-2.distcache:7001
---
apiVersion: v1
kind: Service
metadata:
  name: distcache
  labels: {app: distcache}
spec:
  clusterIP: None # headless: each pod gets a DNS name, and the Service's name resolves to all pods
  publishNotReadyAddresses: true # the nodes must resolve each other's names before they can become ready
  selector: {app: distcache}
  ports:
    - {name: clients, port: 9001}
    - {name: peers, port: 7001}
    - {name: redis, port: 6379}
    - {name: metrics, port: 9100}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: distcache
  labels: {app: distcache}
spec:
  serviceName: distcache
  replicas: 3
  podManagementPolicy: Parallel # bootstrapping the cluster needs a majority of the pods running at the same time
  selector:
    matchLabels: {app: distcache}
  template:
    metadata:
      labels: {app: distcache}
      annotations:
        kubectl.kubernetes.io/default-container: node
        prometheus.io/port: "9100"
        prometheus.io/scrape: "true"
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 86430 # the preStop hook's timeout, plus 30 s
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app: distcache}
      containers:
        - name: node
          image: "distcache"
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          env:
            - name: DC_SERVER_NODE
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: CLUSTER
              valueFrom:
                configMapKeyRef: {name: distcache, key: cluster}
            - {name: DC_SERVER_CLUSTER, value: "$(CLUSTER)"}
            - {name: DC_SERVER_PEER, value: ":7001"}
            - {name: DC_SERVER_LISTEN, value: "TLS:9001"}
            - {name: DC_SERVER_REDIS, value: "TLS:6379"}
            # Port 9100 is read-only. It serves /metrics and the live page.
            - {name: DC_SERVER_ADMIN, value: "IP:9100"}
            - {name: DC_SERVER_TLS_CA, value: "/certs/ca.pem"}
            - {name: DC_SERVER_TLS_CERT, value: "/certs/$(DC_SERVER_NODE)-cert.pem"}
            - {name: DC_SERVER_TLS_KEY, value: "/certs/$(DC_SERVER_NODE)-key.pem"}
          ports:
            - {name: clients, containerPort: 9001}
            - {name: peers, containerPort: 7001}
            - {name: redis, containerPort: 6379}
            - {name: metrics, containerPort: 9100}
          # A rollout deletes a pod even if another pod is down. Keep running until the quorum is safe.
          lifecycle:
            preStop:
              exec:
                command: [/usr/bin/dc_admin, check, -can-stop, -terminating, -timeout, 86400s]
          # A node with millions of sessions is slow to open its files. It gets periodSeconds times failureThreshold.
          startupProbe:
            exec: {command: [/usr/bin/dc_admin, check, -alive]}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 300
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
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 512Mi
          volumeMounts:
            - {name: sessions, mountPath: /var/lib/distcache}
            - {name: certs, mountPath: /certs, readOnly: true}
      volumes:
        - name: certs
          secret: {secretName: "distcache-certs", defaultMode: 0440}
  volumeClaimTemplates:
    - metadata:
        name: sessions
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}

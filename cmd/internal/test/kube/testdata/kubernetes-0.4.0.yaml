# A three-node distcache cluster for Kubernetes. The deployment guide, deploy.md, explains how to build the image,
# create the Secret that holds the certificates, and scale the cluster.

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
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: distcache
spec:
  maxUnavailable: 1 # keeps a quorum of two nodes out of three
  selector:
    matchLabels: {app: distcache}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: distcache
spec:
  serviceName: distcache
  replicas: 3
  podManagementPolicy: Parallel # bootstrapping the cluster needs a majority of the pods running at the same time
  selector:
    matchLabels: {app: distcache}
  template:
    metadata:
      labels: {app: distcache}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "9100"}
    spec:
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch # otherwise every mount gives the group access to the data directory
        seccompProfile: {type: RuntimeDefault}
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
          image: distcache
          env:
            - name: DC_SERVER_NODE
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - {name: DC_SERVER_LISTEN, value: "TLS:9001"}
            - {name: DC_SERVER_REDIS, value: "TLS:6379"}
            - {name: DC_SERVER_ADMIN, value: "IP:9100"} # read-only; serves /metrics and the live page
            - {name: DC_SERVER_CERTS, value: /certs/$(DC_SERVER_NODE)}
            - {name: DC_SERVER_PEER, value: ":7001"}
            - name: DC_SERVER_CLUSTER
              value: >-
                distcache-0=distcache-0.distcache:7001,
                distcache-1=distcache-1.distcache:7001,
                distcache-2=distcache-2.distcache:7001
          ports:
            - {name: clients, containerPort: 9001}
            - {name: peers, containerPort: 7001}
            - {name: redis, containerPort: 6379}
            - {name: metrics, containerPort: 9100}
          # Allow 10 minutes for startup, because a node with millions of sessions is slow to open its state file.
          startupProbe:
            exec: {command: [/usr/bin/dc_admin, check, -alive]}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 300
          livenessProbe:
            exec: {command: [/usr/bin/dc_admin, check, -alive]}
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            exec: {command: [/usr/bin/dc_admin, check, -ready]}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: {cpu: 500m, memory: 512Mi}
            limits: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: sessions, mountPath: /var/lib/distcache}
            - {name: certs, mountPath: /certs, readOnly: true}
      volumes:
        - name: certs
          secret:
            secretName: distcache-certs
            defaultMode: 0440
            items:
              - {key: ca.pem, path: distcache-0/ca.pem}
              - {key: ca.pem, path: distcache-1/ca.pem}
              - {key: ca.pem, path: distcache-2/ca.pem}
              - {key: distcache-0-cert.pem, path: distcache-0/cert.pem}
              - {key: distcache-0-key.pem, path: distcache-0/key.pem}
              - {key: distcache-1-cert.pem, path: distcache-1/cert.pem}
              - {key: distcache-1-key.pem, path: distcache-1/key.pem}
              - {key: distcache-2-cert.pem, path: distcache-2/cert.pem}
              - {key: distcache-2-key.pem, path: distcache-2/key.pem}
  volumeClaimTemplates:
    - metadata:
        name: sessions
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}

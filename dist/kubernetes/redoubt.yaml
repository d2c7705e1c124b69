# Three nodes that form a cluster and survive the loss of any pod.
#   kubectl create secret generic redoubt --from-literal=password.conf="$(printf 'requirepass %s\nmasterauth %s\n' "$PASSWORD" "$PASSWORD")"
#   kubectl apply -f redoubt.yaml
# Clients connect to redoubt:6379. A pod that lost its volume joins again as a new member and takes the place of the old one.
# Pods that `kubectl scale` adds join by themselves. To take the last one away, RAFT REMOVE its member, scale down, and delete its volume claim.
apiVersion: v1
kind: Service
metadata:
  name: redoubt
  labels: {app: redoubt}
spec:
  selector: {app: redoubt}
  ports:
    - {name: redis, port: 6379}
    - {name: sentinel, port: 26379}
---
# The names by which the members find each other, also before they serve clients.
apiVersion: v1
kind: Service
metadata:
  name: redoubt-members
  labels: {app: redoubt}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: redoubt}
  ports:
    - {name: redis, port: 6379}
    - {name: raft, port: 16379}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: redoubt
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: redoubt}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: redoubt
  labels: {app: redoubt}
spec:
  serviceName: redoubt-members
  replicas: 3
  podManagementPolicy: OrderedReady
  selector:
    matchLabels: {app: redoubt}
  template:
    metadata:
      labels: {app: redoubt}
    spec:
      terminationGracePeriodSeconds: 60 # at least shutdown-delay + 10
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app: redoubt}
      containers:
        - name: redoubt
          image: redoubt:0.15.0
          env:
            - name: POD
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
          args:
            - /etc/redoubt/password.conf
            - --dir
            - /data
            - --bind
            - "*"
            - --raft-bind
            - "*"
            - --auto-repair
            - "yes"
            - --metrics-port
            - "9121"
            - --sentinel-port
            - "26379"
            - --shutdown-delay
            - "10"
            - --no-leader-timeout
            - "2000"
            # StackExchange.Redis also needs --replica-read-only no: see docs/connecting.md.
            - --cluster-announce-ip
            - $(POD).redoubt-members
            - --initial-cluster
            - redoubt-0.redoubt-members:6379,redoubt-1.redoubt-members:6379,redoubt-2.redoubt-members:6379
          ports:
            - {name: redis, containerPort: 6379}
            - {name: raft, containerPort: 16379}
            - {name: metrics, containerPort: 9121}
            - {name: sentinel, containerPort: 26379}
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            failureThreshold: 6
          # The next pod is started when this one is ready. So a pod counts as ready when it lacks nothing but the others.
          readinessProbe:
            httpGet: {path: "/readyz?exclude=quorum", port: metrics}
            periodSeconds: 2
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: password, mountPath: /etc/redoubt, readOnly: true}
      volumes:
        - name: password
          secret: {secretName: redoubt}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}

# docs/kubernetes.md explains these values.

image:
  repository: redoubt # build it from dist/container/Containerfile, and push it to your registry
  tag: ""             # the default is the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: []     # names of Secrets

shards: 1             # each is a Raft group, and a StatefulSet
replicas: 3           # members of each shard; three survive the loss of one, five the loss of two
allowScaleDown: false # an upgrade may lower these two only with this; remove the members or shards first
clusterEnabled: false # true requires clients for Redis Cluster; otherwise the nodes forward commands to their shard
clusterDomain: cluster.local

auth:
  secretName: "" # required: a Secret with the password of the user "default"
  key: password

tls:
  secretName: ""    # a Secret with tls.crt, tls.key and ca.crt; all ports except the metrics port then speak only TLS
  authClients: true # clients need a certificate of that CA

service:
  allShards: false # true spreads the clients over the members of all shards; otherwise they enter through the first
  trafficDistribution: "" # PreferSameZone, or PreferClose before Kubernetes 1.34, keeps clients in their zone

# A local member on each node, behind the Service NAME-local: see docs/local.md.
local:
  enabled: false
  trafficDistribution: PreferSameNode # needs Kubernetes 1.34
  nodeSelector: {} # the nodes of your application; nodeSelector, affinity and tolerations below are for the voters
  tolerations: []

sentinel:
  enabled: true # answer clients of Redis Sentinel on port 26379; with several shards it refuses their queries

etcd:
  enabled: false # serve etcd's API on port 2379; it needs a single shard

backup:
  url: ""                   # s3://bucket/prefix for the continuous backup, or a folder on one of extraVolumes
  credentialsSecretName: "" # a Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; or put credentials=... in the URL
  recipients: []            # public keys of age, for which the backup is encrypted
  retention: 7d

# A new installation starts from this continuous backup. It uses the credentials above.
restore:
  url: ""
  toTime: ""             # such as 2027-01-08T17:03:11Z; the default is the newest state, but shards need it
  group: ""              # the ID from restore --list, if several groups have a backup there; not for shards
  identitySecretName: "" # a Secret whose key "identity" has the private key of an encrypted backup

# Further directives, such as maxmemory: 400mb. Put yes and no in quotes.
# They override the chart's shutdown-delay: 10 and no-leader-timeout: 2000.
# With balancer-port: 6381, clients of the Service see one server.
config: {}

# Kubernetes does not allow changing these after the installation.
persistence:
  size: 10Gi
  storageClass: "" # the default class of the cluster

resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 1Gi} # the server sizes its caches and limits by it

# What to do if the members of a shard cannot be spread evenly: ScheduleAnyway or DoNotSchedule.
spread:
  zones: ScheduleAnyway
  nodes: DoNotSchedule
  # With DoNotSchedule: while there are fewer zones or nodes than this, each gets only one member of a shard.
  minZones: 1
  minNodes: 1

# The label of a pod whose value becomes its availability-zone, such as topology.kubernetes.io/zone.
zoneLabel: ""

nodeSelector: {}
affinity: {}
tolerations: []
priorityClassName: ""
serviceAccountName: "" # an existing ServiceAccount, for example one with a role for the bucket
podAnnotations: {}
podLabels: {}
labels: {} # of all objects other than pods

# For the members' containers.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

podDisruptionBudget:
  enabled: true

rolloutGuard:
  # A rollout waits while another member is down. It needs Kubernetes 1.30, and the right to create a ValidatingAdmissionPolicy.
  enabled: true

networkPolicy:
  enabled: true   # only the members may reach the Raft port
  clientsFrom: [] # NetworkPolicy peers that may reach the client ports; empty allows all
  metricsFrom: [] # the same for the metrics port

serviceMonitor:
  enabled: false # needs the Prometheus Operator
  interval: 15s
  labels: {}

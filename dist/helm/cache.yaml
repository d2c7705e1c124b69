# Values for a replicated cache of 1 GB. ../cache.conf explains the directives, and what they give up.
#   helm install cache dist/helm/redoubt -f dist/helm/cache.yaml --set auth.secretName=redoubt,image.repository=...

# The chart itself turns on sentinel-port, shutdown-delay and no-leader-timeout.
config:
  maxmemory: 1gb
  maxmemory-policy: allkeys-adaptive
  read-consistency: lease
  durability: replicated
  resume-after-power-loss: "yes"
  auto-repair: "yes"
  resume-after-data-loss: "yes"
  replace-lost-voters: 30
  client-scope: group
  replica-read-only: "no"

# 1.35 times maxmemory plus 100 MB.
resources:
  requests: {cpu: 500m, memory: 1536Mi}
  limits: {memory: 1536Mi}

# At least four times maxmemory plus 600 MB.
persistence:
  size: 10Gi

# The name that clients ask for, as with Redis Sentinel.
masterName: mymaster
# Options of the master at the first install, as in docs/reference/configuration.md. Later `sentinelctl set` changes them.
masterOptions:
  down-after-milliseconds: 5000
# A Secret with the keys `password` (of Redis and of the nodes), `cluster-secret` (32 bytes or more) and `password-NAME` for each user.
# Passwords hold no quote, backslash or line break. Unless one is named, the chart makes one. Name one where manifests are rendered without a cluster.
existingSecret: ""
# Users beside the default one, each with its rules of Redis's ACL, such as app: "~app:* &* +@all -@admin". At the nodes they may only look the master up.
users: {}
# A Secret with `tls.crt`, `tls.key` and `ca.crt`. Redis and the nodes then speak TLS alone. docs/guides/kubernetes.md lists the names that it must be for.
tlsSecret: ""
# The end of the names of this cluster's Services.
clusterDomain: cluster.local
# Secrets for both images, each as {name: NAME}.
imagePullSecrets: []

# sentineld, which watches Redis.
nodes:
  # false leaves the nodes out; redis.endpoints then names those that watch this Redis.
  enabled: true
  # What `make image` has built. The Redis pods take sentinelctl from it.
  image: sentineld:0.14.0
  # 3 stand the loss of one, 5 of two.
  replicas: 3
  # Further lines of sentineld.conf.
  config: ""
  # The volume of the replicated log.
  persistence:
    # With false the cluster must be formed anew once most of its pods are gone at the same time.
    enabled: true
    # The size of each claim.
    size: 1Gi
    # Empty for the cluster's default.
    storageClass: ""
  # Requests and limits of the container.
  resources: {requests: {cpu: 50m, memory: 64Mi}}
  # Whether two pods may share a host: preferred avoids it, required forbids it.
  antiAffinity: preferred
  # Fields of the pods' spec, such as nodeSelector or tolerations. affinity and securityContext replace the chart's own.
  pod: {}

# Redis or Valkey.
redis:
  # false leaves Redis out; `sentinelctl monitor` or `import` then gives the nodes one.
  enabled: true
  # Any image of Redis 6.2 to 8 or of Valkey, with redis-server or valkey-server in its PATH. Its entry point is not run.
  image: redis:8
  # The number of pods. One of them is the master.
  replicas: 3
  # Further lines of redis.conf.
  config: ""
  # The volume of the append-only file.
  persistence:
    # With false the data is lost when all pods are gone at once.
    enabled: true
    # The size of each claim.
    size: 8Gi
    # Empty for the cluster's default.
    storageClass: ""
  # Requests and limits of each container.
  resources: {requests: {cpu: 100m, memory: 128Mi}}
  # Half of it at most is for the switchover. The other half must be long enough to write the whole dump.
  terminationGracePeriodSeconds: 60
  # The gRPC addresses of the nodes, each as HOST:26479, where they are not of this release. They take the same password.
  endpoints: []
  # Whether two pods may share a host: preferred avoids it, required forbids it.
  antiAffinity: preferred
  # Fields of the pods' spec, such as nodeSelector or tolerations. affinity and securityContext replace the chart's own.
  pod: {}

# Who may connect. The cluster's network must enforce NetworkPolicy.
networkPolicy:
  # true lets in the pods of this release and the peers of `from` alone.
  enabled: false
  # Peers as in a NetworkPolicy: applications and Prometheus. The default is every pod of the namespace.
  from: [{podSelector: {}}]

# For the Prometheus operator.
monitoring:
  # true adds a ServiceMonitor for the nodes.
  enabled: false
  # true adds the alerts of deploy/prometheus as a PrometheusRule. They cover all releases: turn them on in one.
  rules: false
  # The labels by which Prometheus selects both.
  labels: {}

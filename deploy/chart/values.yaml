# Master name that clients use to look up the master, as with Redis Sentinel.
masterName: mymaster
# Master options, applied only at the first install (see docs/reference/configuration.md). To change them later, use `sentinelctl set`.
masterOptions:
  down-after-milliseconds: 5000
# Name of an existing Secret with the keys `password` (for Redis and the nodes), `cluster-secret` (at least 32 bytes) and `password-NAME` for each user.
# Passwords must not contain quotes, backslashes or line breaks. If empty, the chart generates a Secret. Set it if you render manifests without cluster access.
existingSecret: ""
# Additional users and their Redis ACL rules, for example app: "~app:* &* +@all -@admin". On the sentineld nodes, these users can only look up the master.
users: {}
# Name of a Secret with `tls.crt`, `tls.key` and `ca.crt`. If set, Redis and the nodes accept only TLS. See docs/guides/kubernetes.md for the required DNS names.
tlsSecret: ""
# DNS domain of the Kubernetes cluster.
clusterDomain: cluster.local
# Image pull secrets for both images, each as {name: NAME}.
imagePullSecrets: []

# The sentineld nodes, which monitor Redis.
nodes:
  # If false, no nodes are deployed. List the external nodes that monitor this Redis in redis.endpoints.
  enabled: true
  # The sentineld image, as built by `make image`. The Redis pods also copy sentinelctl from it.
  image: sentineld:0.14.0
  # Number of nodes. Three nodes tolerate the loss of one, and five tolerate the loss of two.
  replicas: 3
  # Additional lines for sentineld.conf.
  config: ""
  # Persistent volume for the Raft log.
  persistence:
    # If false, the sentineld cluster must be recreated when a majority of its pods are lost at the same time.
    enabled: true
    # Size of each PersistentVolumeClaim.
    size: 1Gi
    # Storage class. If empty, the Kubernetes cluster's default is used.
    storageClass: ""
  # Resource requests and limits for the container.
  resources: {requests: {cpu: 50m, memory: 64Mi}}
  # Pod anti-affinity: `preferred` avoids scheduling two pods on the same host, and `required` forbids it.
  antiAffinity: preferred
  # Additional pod spec fields, such as nodeSelector or tolerations. If set, affinity and securityContext replace the chart's defaults.
  pod: {}

# The Redis or Valkey instances.
redis:
  # If false, Redis is not deployed. Add existing masters with `sentinelctl monitor` or `sentinelctl import`.
  enabled: true
  # Any image of Redis 6.2 to 8 or of Valkey, with redis-server or valkey-server in its PATH. Its entry point is not run.
  image: redis:8
  # The number of pods. One of them is the master.
  replicas: 3
  # Additional lines for redis.conf.
  config: ""
  # Persistent volume for the append-only file (AOF).
  persistence:
    # If false, all data is lost when all Redis pods are lost at the same time.
    enabled: true
    # Size of each PersistentVolumeClaim.
    size: 8Gi
    # Storage class. If empty, the Kubernetes cluster's default is used.
    storageClass: ""
  # Resource requests and limits for each container.
  resources: {requests: {cpu: 100m, memory: 128Mi}}
  # Time allowed for a pod to shut down. The switchover uses up to half of it. The other half must be long enough to write the full RDB file.
  terminationGracePeriodSeconds: 60
  # gRPC addresses (HOST:26479) of the sentineld nodes, if they are not part of this release. They must use the same password.
  endpoints: []
  # Pod anti-affinity: `preferred` avoids scheduling two pods on the same host, and `required` forbids it.
  antiAffinity: preferred
  # Additional pod spec fields, such as nodeSelector or tolerations. If set, affinity and securityContext replace the chart's defaults.
  pod: {}

# Restricts incoming connections. Requires a network plugin that enforces NetworkPolicy.
networkPolicy:
  # If true, only the pods of this release and the peers listed in `from` can connect.
  enabled: false
  # NetworkPolicy peers that can connect, such as applications and Prometheus. The default allows every pod in the namespace.
  from: [{podSelector: {}}]

# Integration with the Prometheus Operator.
monitoring:
  # If true, the chart creates a ServiceMonitor for the nodes.
  enabled: false
  # If true, the chart creates a PrometheusRule with the alerts from deploy/prometheus. The alerts cover all releases, so enable them in only one.
  rules: false
  # Labels that Prometheus uses to select the ServiceMonitor and the PrometheusRule.
  labels: {}

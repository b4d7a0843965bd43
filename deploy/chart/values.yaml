# If set, object names start with the release name, a hyphen and this value. Set it for each new alias in a parent chart. Do not change it after installation.
nameOverride: ""
# If set, object names start with this prefix instead of the release name. Do not change it after installation.
fullnameOverride: ""
# Master name that clients use to look up the master, as with Redis Sentinel.
masterName: mymaster
# Master options (see docs/reference/configuration.md). They apply only to a new master, unless enforceMasterOptions is true.
masterOptions:
  down-after-milliseconds: 5000
# If true, a Helm hook sets the options in masterOptions at each upgrade and rollback. It does not change an option that is not listed.
enforceMasterOptions: false
# If true, the master starts with `sync-replication on` and `announce-proxy yes`: acknowledged writes survive a failover, and Sentinel clients use the proxies.
# masterOptions can override either option. Like masterOptions, this value applies only to a new master, unless enforceMasterOptions is true.
synchronous: false
# If true, pods prefer different availability zones, and nodes and Valkey take their zone from the pod's topology.kubernetes.io/zone label (see docs/reference/helm-chart.md).
zoneAware: true
# Name of an existing Secret with the keys `password` (for Redis and the nodes), `cluster-secret` (at least 32 bytes) and `password-NAME` for each user.
# The optional key `sentineld-admin-password` lets you log in as the nodes' administrator from outside the pods.
# Passwords must not contain quotes, backslashes or line breaks. If empty, the chart generates a Secret. Set it if you render manifests without cluster access.
existingSecret: ""
# Additional users and their Redis ACL rules, for example app: "~app:* &* +@all -@admin". On the sentineld nodes, these users can only look up the master.
users: {}
# Name of a Secret with `tls.crt`, `tls.key` and `ca.crt`. If set, Redis and the nodes accept only TLS. See docs/reference/helm-chart.md for the required DNS names.
tlsSecret: ""
# DNS domain of the Kubernetes cluster.
clusterDomain: cluster.local
# Image pull secrets for all images, each as {name: NAME}.
imagePullSecrets: []

# Authentication for Redis and the nodes.
auth:
  # If false, the default user has no password and protected mode is off. The nodes still use the cluster secret. Do not change it after installation.
  enabled: true
  # Same as the top-level existingSecret, and takes precedence over it.
  existingSecret: ""
  # Key of the password in the existing Secret.
  existingSecretPasswordKey: password
  # Key of the cluster secret in the existing Secret.
  existingSecretClusterSecretKey: cluster-secret
  # Key of each user's password in the existing Secret, for example app: app-password. The default is `password-NAME`.
  existingSecretUserKeys: {}

# The sentineld nodes, which monitor Redis.
nodes:
  # If false, no nodes are deployed. List the external nodes that monitor this Redis in redis.endpoints.
  enabled: true
  # The sentineld image. The Redis pods also copy sentinelctl from it.
  image: sentineld:0.17.0
  # Pull policy for the image. If empty, the Kubernetes default is used.
  imagePullPolicy: ""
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
    # Annotations for each PersistentVolumeClaim. Kubernetes rejects a change after installation; see docs/reference/helm-chart.md.
    annotations: {}
    # Storage class. If empty, the Kubernetes cluster's default is used.
    storageClass: ""
  # Resource requests and limits for the container.
  resources: {requests: {cpu: 50m, memory: 64Mi}}
  # Pod anti-affinity: `preferred` avoids scheduling two pods on the same host, and `required` forbids it.
  antiAffinity: preferred
  # Additional pod annotations.
  podAnnotations: {}
  # Additional pod labels. They cannot override the chart's own labels.
  podLabels: {}
  # Security context of the sentineld container. It is merged into the defaults: a read-only root file system, no capabilities and no privilege
  # escalation.
  containerSecurityContext: {}
  # Additional environment variables for the sentineld container.
  extraEnvVars: []
  # Additional pod volumes.
  extraVolumes: []
  # Additional volume mounts for the sentineld container.
  extraVolumeMounts: []
  # Additional containers (sidecars).
  extraContainers: []
  # Additional init containers.
  extraInitContainers: []
  # Additional pod spec fields, such as nodeSelector or tolerations. Containers, initContainers and volumes are appended. Other fields replace the chart's defaults.
  pod: {}

# Nodes of another release in the same namespace, which monitor this Redis (see docs/guides/kubernetes-shared-nodes.md).
sharedNodes:
  # Name of the release that has the nodes. If set, this release deploys no nodes, and a masterName of `mymaster` is replaced by the prefix of its object names.
  release: ""
  # Port of this group's proxy on the nodes. Each group needs its own.
  proxyPort: 0
  # Prefix of the nodes' object names, if their release has a nameOverride or fullnameOverride.
  fullname: ""
  # Name of the Secret with the nodes' password, if their release has an existingSecret.
  existingSecret: ""
  # Key of the password in that Secret.
  existingSecretPasswordKey: password

# The Redis or Valkey instances.
redis:
  # If false, Redis is not deployed. Add existing masters with `sentinelctl monitor` or `sentinelctl import`.
  enabled: true
  # Any image of Redis 6.2 to 8 or of Valkey, with redis-server or valkey-server in its PATH. Its entry point is not run.
  image: redis:8
  # Pull policy for the image. If empty, the Kubernetes default is used.
  imagePullPolicy: ""
  # The number of pods. One of them is the master.
  replicas: 3
  # If true, Redis loads the Bloom, Search, TimeSeries and JSON modules of the official Redis 8 image. Redis does not start if the image does not have
  # them.
  loadBundledModules: false
  # Additional lines for redis.conf.
  config: ""
  # Persistent volume for the append-only file (AOF).
  persistence:
    # If false, all data is lost when all Redis pods are lost at the same time.
    enabled: true
    # Size of each PersistentVolumeClaim.
    size: 8Gi
    # Annotations for each PersistentVolumeClaim. Kubernetes rejects a change after installation; see docs/reference/helm-chart.md.
    annotations: {}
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
  # Additional pod annotations.
  podAnnotations: {}
  # Additional pod labels. They cannot override the chart's own labels.
  podLabels: {}
  # Security context of the Redis container and the sentinelctl init container. It is merged into the defaults: a read-only root file system, no
  # capabilities and no privilege escalation.
  containerSecurityContext: {}
  # Additional environment variables for the Redis container. redis.config can refer to them as $(NAME).
  extraEnvVars: []
  # Additional pod volumes.
  extraVolumes: []
  # Additional volume mounts for the Redis container.
  extraVolumeMounts: []
  # Additional containers (sidecars).
  extraContainers: []
  # Additional init containers.
  extraInitContainers: []
  # Additional pod spec fields, such as nodeSelector or tolerations. Containers, initContainers and volumes are appended. Other fields replace the chart's defaults.
  pod: {}

# Scheduled backups of the Redis data to a persistent volume.
backup:
  # If true, a CronJob runs `sentinelctl data backup`. Its pods use nodes.image, and the security contexts of the Redis pods.
  enabled: false
  # Schedule in cron format, in the time zone of the Kubernetes controller manager (usually UTC).
  schedule: "0 3 * * *"
  # Number of backups to keep. Older backups are deleted only after a successful backup.
  keep: 7
  # Size of the PersistentVolumeClaim, which `helm uninstall` does not delete. Allow space for two more RDB files than `keep`.
  size: 20Gi
  # Storage class. If empty, the Kubernetes cluster's default is used.
  storageClass: ""
  # Name of an existing PersistentVolumeClaim for the backups. If set, the chart creates no claim.
  existingClaim: ""
  # Time limit for a backup, including retries.
  activeDeadlineSeconds: 21600
  # Additional flags for `sentinelctl data backup`, such as --allow-master.
  extraArgs: []
  # Resource requests and limits for the container. Memory use does not depend on the size of the dataset.
  resources: {requests: {cpu: 100m, memory: 64Mi}}
  # Additional pod annotations.
  podAnnotations: {}
  # Additional pod labels. They cannot override the chart's own labels.
  podLabels: {}
  # Additional pod spec fields, such as nodeSelector or tolerations. Containers and volumes are appended. Other fields replace the chart's defaults.
  pod: {}

# The -master Service, which routes to the master through the nodes' proxies.
service:
  # Service type. Use LoadBalancer or NodePort for clients outside Kubernetes.
  type: ClusterIP
  # Service annotations.
  annotations: {}
  # Node port for the types NodePort and LoadBalancer. If 0, Kubernetes chooses the port.
  nodePort: 0
  # Client networks (CIDRs) that the load balancer accepts. If empty, it accepts all clients.
  loadBalancerSourceRanges: []

# The -replicas Service, which routes to the replicas through the nodes' proxies.
replicasService:
  # Service type. Use LoadBalancer or NodePort for clients outside Kubernetes.
  type: ClusterIP
  # Service annotations.
  annotations: {}
  # Node port for the types NodePort and LoadBalancer. If 0, Kubernetes chooses the port.
  nodePort: 0
  # Client networks (CIDRs) that the load balancer accepts. If empty, it accepts all clients.
  loadBalancerSourceRanges: []

# Restricts incoming connections. Requires a network plugin that enforces NetworkPolicy.
networkPolicy:
  # If true, only the pods of this release and the peers listed in `from` can connect.
  enabled: false
  # NetworkPolicy peers that can connect, such as applications and Prometheus. The default allows every pod in the namespace.
  from: [{podSelector: {}}]
  # Additional NetworkPolicy ports that those peers can connect to, such as {port: 7000, endPort: 7099} for the proxies of groups on shared nodes.
  extraPorts: []

# Redis metrics from redis_exporter. For the metrics of the nodes, see `monitoring`.
metrics:
  # If true, each Redis pod runs redis_exporter on port 9121.
  enabled: false
  # The redis_exporter image. Use v1.83.0 or later, so that the chart can disable the /scrape endpoint.
  image: oliver006/redis_exporter:v1.89.0
  # Pull policy for the image. If empty, the Kubernetes default is used.
  imagePullPolicy: ""
  # Resource requests and limits for the container.
  resources: {}
  # Security context of the container. It is merged into the defaults: a read-only root file system, no capabilities and no privilege escalation.
  containerSecurityContext: {}
  # Additional environment variables, such as REDIS_EXPORTER_CHECK_KEYS.
  extraEnvVars: []
  # Integration with the Prometheus Operator.
  serviceMonitor:
    # If this value and metrics.enabled are true, the chart creates a ServiceMonitor for the exporters.
    enabled: false
    # Scrape interval, such as 30s. If empty, the Prometheus default is used.
    interval: ""
    # Labels for the ServiceMonitor, in addition to monitoring.labels.
    labels: {}

# Integration with the Prometheus Operator.
monitoring:
  # If true, the chart creates a ServiceMonitor for the nodes.
  enabled: false
  # If true, the chart creates a PrometheusRule with the alerts from deploy/prometheus. The alerts cover all releases, so enable them in only one.
  rules: false
  # Labels that Prometheus uses to select the ServiceMonitor and the PrometheusRule.
  labels: {}

# Runs a master with two replicas, three sentineld nodes that monitor them, and a proxy that routes clients to the master.
#
#   make -C ../.. image ARCHES=amd64 VERSION=dev && docker load -i ../../dist/sentineld-dev-image-amd64.tar.gz     # first time only; arm64 also works
#   (umask 077; for v in ADMIN_PASSWORD CLUSTER_SECRET; do echo "SENTINELD_$v=$(openssl rand -hex 20)"; done >>.env)   # first time only
#   docker compose up -d --wait                    # returns when the master accepts writes and can be failed over
#   redis-cli -p 6379 set greeting hello           # goes through the proxy
#   docker compose kill redis1                     # crashes the master; a replica takes over after 2 s
#   redis-cli -p 6379 get greeting                 # the proxy holds the connection until there is a new master
#   docker compose exec n1 sentinelctl history     # shows the failover and the new master
#   docker compose start redis1                    # the old master rejoins as a replica
#   docker compose down -v
#
# The dashboard is at http://127.0.0.1:26679/. REDIS_IMAGE can be any image of Redis 6.2 to 8 or Valkey.
# Redis has no password, so use this setup only for evaluation on a single host. To make changes in the dashboard, log in as admin,
# with the SENTINELD_ADMIN_PASSWORD from the file .env.
name: sentineld

x-redis: &redis
  image: ${REDIS_IMAGE:-redis:8}
  restart: unless-stopped

x-node: &node
  image: ${SENTINELD_IMAGE:-sentineld:latest}
  restart: unless-stopped
  environment:
    SENTINELD_CONF_BIND: "*"
    SENTINELD_CONF_PROTECTED_MODE: "no"
    SENTINELD_CONF_CLUSTER_PEERS: n1 n2 n3
    SENTINELD_CONF_BOOTSTRAP_EXPECT: "3"
    SENTINELD_CONF_CLUSTER_SECRET_FILE: /secret
    SENTINELD_CONF_RESOLVE_HOSTNAMES: "yes"
    SENTINELD_CONF_ANNOUNCE_HOSTNAMES: "yes"
    SENTINELD_CONF_SENTINEL: |
      monitor mymaster redis1 6379 2
      known-replica mymaster redis2 6379
      known-replica mymaster redis3 6379
      down-after-milliseconds mymaster 2000
    # Applications can only look up masters and subscribe to events. sentinelctl authenticates as the administrator.
    SENTINELD_CONF_USER: |
      default on nopass &* -@all +@connection -@dangerous +@pubsub -publish +info +role +acl|whoami +sentinel|get-master-addr-by-name +sentinel|master +sentinel|masters +sentinel|replicas +sentinel|slaves +sentinel|get-primary-addr-by-name +sentinel|primary +sentinel|primaries +sentinel|sentinels +sentinel|myid +sentinel|ckquorum
      admin on ">${SENTINELD_ADMIN_PASSWORD:?generate it with the command at the top of the Compose file}" &* +@all
    SENTINELCTL_USER: admin
    SENTINELCTL_PASSWORD_FILE: /admin-password
  configs:
    - {source: secret, target: /secret, uid: "65532", gid: "65532", mode: 0400}
    - {source: admin-password, target: /admin-password, uid: "65532", gid: "65532", mode: 0400}
  healthcheck: {test: [CMD, sentineld, health, readyz], interval: 2s, timeout: 5s, retries: 30}

services:
  # Each instance starts as a replica of an unused address. The sentineld nodes then decide which one is the master.
  redis1:
    <<: *redis
    command: redis-server --replicaof 127.0.0.1 1 --replica-announce-ip redis1 --protected-mode no --appendonly yes
    volumes: ["redis1:/data"]
  redis2:
    <<: *redis
    command: redis-server --replicaof 127.0.0.1 1 --replica-announce-ip redis2 --protected-mode no --appendonly yes
    volumes: ["redis2:/data"]
  redis3:
    <<: *redis
    command: redis-server --replicaof 127.0.0.1 1 --replica-announce-ip redis3 --protected-mode no --appendonly yes
    volumes: ["redis3:/data"]
  n1:
    <<: *node
    hostname: n1
    volumes: ["n1:/var/lib/sentineld"]
    ports: ["127.0.0.1:26679:26679"]
    # A node is ready even if there is no master yet. This check makes "up --wait" wait until a replica could take over.
    healthcheck: {test: [CMD, sentinelctl, explain, mymaster], interval: 2s, timeout: 5s, retries: 30}
  n2: {<<: *node, hostname: n2, volumes: ["n2:/var/lib/sentineld"]}
  n3: {<<: *node, hostname: n3, volumes: ["n3:/var/lib/sentineld"]}
  proxy:
    image: ${SENTINELD_IMAGE:-sentineld:latest}
    restart: unless-stopped
    read_only: true
    command: [proxy, --endpoints, n1, n2, n3, --proxy, mymaster, "6379", --proxy, mymaster, "6380", replicas, --bind, "*", --http-port, "26679"]
    ports: ["127.0.0.1:6379:6379", "127.0.0.1:6380:6380"]
    healthcheck: {test: [CMD, sentineld, health, readyz], interval: 2s, timeout: 5s, retries: 30}

configs:
  secret: {content: "${SENTINELD_CLUSTER_SECRET:?generate it with the command at the top of the Compose file}"}
  admin-password: {content: "${SENTINELD_ADMIN_PASSWORD:?generate it with the command at the top of the Compose file}"}
volumes: {redis1: , redis2: , redis3: , n1: , n2: , n3: }

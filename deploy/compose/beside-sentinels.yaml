# Runs three sentineld nodes alongside your existing Redis Sentinels. The nodes monitor the same masters in the paused state and change
# nothing, so you can try the dashboard, explain and doctor on your own installation.
#
#   make -C ../.. image ARCHES=amd64 VERSION=dev && docker load -i ../../dist/sentineld-dev-image-amd64.tar.gz     # first time only; arm64 also works
#   (umask 077; for v in ADMIN_PASSWORD CLUSTER_SECRET; do echo "SENTINELD_$v=$(openssl rand -hex 20)"; done >>.env)   # first time only
#   export COMPOSE_FILE=beside-sentinels.yaml
#   docker compose up -d --wait
#   docker compose exec n1 sentinelctl import --from-sentinel 10.0.0.1:26379,10.0.0.2:26379,10.0.0.3:26379
#   docker compose exec n1 sentinelctl explain mymaster
#   docker compose exec n1 sentinelctl doctor
#   docker compose down -v                               # removes everything
#
# To migrate instead, move the applications first, because they cannot find the master once their Sentinels are stopped. Connect their
# containers to the network sentineld-beside_default, and point them at n1:26379, n2:26379 and n3:26379. Lookups need no password, and these
# ports are not published. For applications on other hosts, set up nodes as described in docs/guides/quickstart.md. Then permanently stop all
# Sentinels, and immediately run:
#
#   docker compose exec n1 sentinelctl resume --all
#
# See docs/guides/migrate-from-sentinel.md for all steps, including how to import masters that require a password. The dashboard is at
# http://127.0.0.1:26679/. Three nodes on one host do not survive the loss of that host. In production, run each node on its own host.
name: sentineld-beside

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
  n1: {<<: *node, hostname: n1, volumes: ["n1:/var/lib/sentineld"], ports: ["127.0.0.1:26679:26679"]}
  n2: {<<: *node, hostname: n2, volumes: ["n2:/var/lib/sentineld"]}
  n3: {<<: *node, hostname: n3, volumes: ["n3:/var/lib/sentineld"]}

configs:
  secret: {content: "${SENTINELD_CLUSTER_SECRET:?generate it with the command at the top of the Compose file}"}
  admin-password: {content: "${SENTINELD_ADMIN_PASSWORD:?generate it with the command at the top of the Compose file}"}
volumes: {n1: , n2: , n3: }

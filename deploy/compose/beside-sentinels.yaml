# Three nodes beside Redis Sentinels that run: they watch the same masters, all paused, and touch nothing. Dashboard, explain and doctor show your own installation.
#
#   make -C ../.. image ARCHES=amd64 VERSION=dev && docker load -i ../../dist/sentineld-dev-image-amd64.tar.gz     # once; or arm64
#   export COMPOSE_FILE=beside-sentinels.yaml
#   docker compose up -d --wait
#   docker compose exec n1 sentinelctl import --from-sentinel 10.0.0.1:26379,10.0.0.2:26379,10.0.0.3:26379
#   docker compose exec n1 sentinelctl explain mymaster
#   docker compose exec n1 sentinelctl doctor
#   docker compose down -v                               # leaves no trace
#
# Or take over. First move the applications, which find no master once their Sentinels are gone: have their containers join the network
# sentineld-beside_default, and give them n1:26379, n2:26379 and n3:26379. These ports have no password and are not published: applications on other hosts
# need nodes as in docs/guides/quickstart.md. Then stop all Sentinels for good, and at once
#
#   docker compose exec n1 sentinelctl resume --all
#
# docs/guides/migrate-from-sentinel.md has each step, and what import needs where Redis wants a password. The dashboard is at http://127.0.0.1:26679/. Three nodes on one host stand no loss
# of that host: for good, run one on each of three hosts.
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
  configs: [{source: secret, target: /secret, uid: "65532", gid: "65532", mode: 0400}]
  healthcheck: {test: [CMD, sentineld, health, readyz], interval: 2s, timeout: 5s, retries: 30}

services:
  n1: {<<: *node, hostname: n1, volumes: ["n1:/var/lib/sentineld"], ports: ["127.0.0.1:26679:26679"]}
  n2: {<<: *node, hostname: n2, volumes: ["n2:/var/lib/sentineld"]}
  n3: {<<: *node, hostname: n3, volumes: ["n3:/var/lib/sentineld"]}

configs:
  secret: {content: "a secret of 32 bytes at least, for trying"}
volumes: {n1: , n2: , n3: }

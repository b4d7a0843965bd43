#!/usr/bin/env bash
# deploy/compose by the real docker-compose: up, a crash, and what a user types. Run by `lab.sh compose`.
set -euo pipefail
cd "$1"
export REDIS_IMAGE=localhost/redis:8 SENTINELD_IMAGE=localhost/sentineld:latest
trap 'code=$?; [ $code = 0 ] || { docker-compose ps -a; docker-compose logs --tail 30; }; docker-compose down -v -t 1 >/dev/null 2>&1; exit $code' EXIT

# until_ SECONDS CMD...: waits until a command succeeds.
until_() {
	local end=$((SECONDS + $1))
	shift
	until "$@" >/dev/null 2>&1; do
		[ $SECONDS -lt $end ] || { echo "not within its time: $*"; "$@"; exit 1; }
		sleep 0.2
	done
}
ctl() { docker-compose exec -T n1 sentinelctl "$@"; }
redis() { docker-compose exec -T redis2 redis-cli -h proxy "$@"; }
is() { [ "$("${@:2}")" = "$1" ]; }

begun=$SECONDS
docker-compose up -d --wait --wait-timeout 40 --pull never
until_ 15 is OK redis set greeting hello
echo "up after $((SECONDS - begun)) s"
until_ 15 ctl explain mymaster
master=$(ctl get-master-addr mymaster | cut -d ' ' -f 1)
docker-compose kill "$master"
begun=$SECONDS
client=redis2
[ "$master" != redis2 ] || client=redis3
redis() { docker-compose exec -T $client redis-cli -h proxy "$@"; }
until_ 15 is OK redis set after crash
echo "the master $master was killed; written again after $((SECONDS - begun)) s"
is hello redis get greeting
ctl history mymaster
docker-compose start "$master"
until_ 20 sh -c "docker-compose exec -T $master redis-cli info replication | grep -q master_link_status:up"
docker-compose down -v -t 1

# Beside Sentinels: paused, refused while they are active, taken over once they are gone.
address() { podman inspect "$1" --format '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}'; }
run() { podman run -d --name "$1" --network old $REDIS_IMAGE "${@:2}"; }
podman network create old
run r1 redis-server --protected-mode no
run r2 redis-server --protected-mode no --replicaof "$(address r1)" 6379
for s in s1 s2 s3; do
	run $s sh -c "printf 'protected-mode no\nsentinel monitor mymaster $(address r1) 6379 2\n' >/data/s.conf; exec redis-server /data/s.conf --sentinel"
done
export COMPOSE_FILE=beside-sentinels.yaml
docker-compose up -d --wait --wait-timeout 40 --pull never
all=$(address s1):26379,$(address s2):26379,$(address s3):26379
until_ 20 ctl import --from-sentinel "$all"
until_ 10 sh -c 'docker-compose exec -T n1 sentinelctl explain mymaster 2>/dev/null | grep -q "blocked (paused)"'
ctl doctor || [ $? = 5 ] # it may find problems, such as the Sentinels
podman run --rm --network sentineld-beside_default $REDIS_IMAGE wget -qO /dev/null http://n1:26679/
if ctl resume mymaster; then echo "resumed although Sentinels are active"; exit 1; fi
podman rm -f -t 0 s1 s2 s3
until_ 10 ctl resume --all
until_ 10 ctl explain mymaster
podman run --rm --network sentineld-beside_default $REDIS_IMAGE redis-cli -h n2 -p 26379 sentinel get-master-addr-by-name mymaster | grep -Fx "$(address r1)"
echo "ok: compose"

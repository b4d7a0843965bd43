#!/usr/bin/env bash
# Tests deploy/compose with the real docker-compose. Run by `lab.sh compose`. STARTS sets the number of fresh starts.
set -euo pipefail
cd "$(mktemp -d)" # The commands write the file .env.
cp "$1"/*.yaml .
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
docker() { [ "$1" = compose ] && timeout 90 docker-compose "${@:2}"; }
redis-cli() { timeout 20 "$LAB/redis6/bin/redis-cli" "$@"; }

# expect PATTERN: fails unless the output of the last command matches.
expect() { grep -Eq "$1" <<<"$output" || { echo "the output does not match: $1"; exit 1; }; }

# rejoined succeeds if both other instances replicate from the new master, and none has been put into maintenance.
rejoined() {
	[ "$(redis-cli -p 6379 info replication | grep -c state=online)" = 2 ] &&
		[ "$(ctl events | grep -c maintenance)" = 0 ]
}

for file in *.yaml; do
	if output=$(docker-compose -f "$file" config 2>&1); then echo "$file has default credentials"; exit 1; fi
	expect 'generate it with the command'
done

# The commands at the top of compose.yaml run as written, with no wait or retry between them. Only the line that builds
# the image is omitted, because lab.sh has built it. The final "down" waits until the old master has rejoined.
mapfile -t commands < <(sed -n '/^#   make /d; s/^#   //p' compose.yaml)
for start in $(seq "${STARTS:-3}"); do
	begun=$SECONDS checked=
	for command in "${commands[@]}"; do
		[[ $command != *" down "* ]] || until_ 30 rejoined
		echo "start $start, $((SECONDS - begun)) s: ${command%%  *}"
		output=$(eval "$command" 2>&1 </dev/null) || { echo "$output"; exit 1; }
		case $command in
		*" set greeting "*) echo "$output" && expect '^OK$' && checked+=" set" ;;
		*" get greeting "*) echo "$output" && expect '^hello$' && checked+=" get" ;;
		*" history "*) echo "$output" && expect 'redis1:6379.*redis[23]:6379' && checked+=" history" ;;
		esac
	done
	[ "$checked" = " set get history" ] || { echo "compose.yaml is missing a command; checked:$checked"; exit 1; }
done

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
rm .env
eval "$(sed -n '/>>.env/s/^#   //p' $COMPOSE_FILE)"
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

#!/bin/bash
# Runs the commands of the guide to replacing a host. It must run in new network, mount and PID namespaces, with an
# empty /run. Each host has its own namespaces, and small scripts stand in for SSH, sudo and systemd.
#
# Usage: replace_host.sh SENTINELD SENTINELCTL GUIDE WORKDIR dead|retiring [INIT-FLAG...]
# shellcheck disable=SC2016 # The quoted commands are expanded on the hosts.
set -euo pipefail
guide=$3 work=$4 state=$5
mkdir /run/bin /run/hosts
install "$1" /run/bin/sentineld
install "$2" /run/bin/sentinelctl
shift 5
export PATH=/run/bin:$PATH

program() { { echo '#!/bin/bash -e'; cat; } >"/run/bin/$1" && chmod +x "/run/bin/$1"; }
program sudo <<<'exec "$@"'
program scp <<<'cp -r "$2" "/run/hosts/${3%:}/home"'
program ssh <<'END'
[ "$1" != -t ] || shift
host=/run/hosts/$1 && shift
exec nsenter -t "$(cat "$host/pid")" -m -u -n bash -eo pipefail -c "cd $host/home; $*"
END
program systemctl <<'END'
for unit in "${@:3}"; do
	case $1,$unit in
	enable,sentineld) exec setpriv --reuid sentineld --regid sentineld --clear-groups sentineld /etc/sentineld/sentineld.conf ;;
	enable,redis-server) exec redis-server /var/lib/redis/redis.conf ;;
	esac </dev/null >>"$unit.log" 2>&1 &
	if [ "$1" = enable ]; then
		echo $! >"$unit.pid"
		continue
	fi
	kill -s "${SIGNAL:-TERM}" "$(cat "$unit.pid")"
	while grep -qs '^State:.[^Z]' "/proc/$(cat "$unit.pid")/status"; do sleep 0.1; done
done
END

eventually() {
	local deadline=$((SECONDS + 60))
	until "$@" >"$work/last" 2>&1; do
		((SECONDS < deadline)) || { echo "timed out: $*" && cat "$work/last" && exit 1; }
		sleep 0.2
	done
}
operator() { ssh 10.0.0.1 "$@"; }
# step prints the code block of a numbered section of the guide.
step() { awk -v n="$1." '/^## / { here = $2 == n } /^```/ { code = !code; next } here && code' "$guide"; }
# follow runs a command on the operator's host, and then the commands that it prints.
follow() { operator "$(operator "$1" | tee -a "$work/printed" | grep -E '^(scp |ssh |  ssh |  -e |  /etc/)')"; }
has_replicas() { [ "$(operator sentinelctl replicas mymaster | grep -cw up)" = "$1" ]; }
has_master_elsewhere() { operator sentinelctl get-master-addr mymaster | grep '^10\.0\.0\.[12] '; }
pids() { cat /run/hosts/10.0.0.[12]/home/sentineld.pid; }
# The accepted warnings come from a busy disk, from the dead host's failover, and from Redis without systemd.
is_clean() {
	operator sentinelctl doctor | tee "$work/doctor" | grep '^0 problems.* 3 of 3 nodes.* 3 of 3 instances' &&
		! grep '^  warning ' "$work/doctor" | grep -vE 'fsync_slow|recent_failover|safe_restarts_missing'
}

# The servers must stop writing before the caller deletes WORKDIR.
trap 'cat /run/hosts/*/home/*.pid | xargs kill -KILL 2>/dev/null || true' EXIT
ip link add br0 type bridge forward_delay 0
ip link set br0 up
for n in 1 2 3 4; do
	host=$work/10.0.0.$n
	mkdir -p "$host"/{home,etc/sentineld,lib/sentineld,lib/redis}
	chmod 755 "$host"/{etc,etc/sentineld,lib}
	ln -s "$host" /run/hosts/
	cp -a /etc/alternatives /etc/ld.so.cache "$host/etc"
	printf 'root:x:0:0::/root:/bin/sh\nsentineld:x:999:999::/:/bin/false\n' >"$host/etc/passwd"
	printf 'root:x:0:\nsentineld:x:999:\n' >"$host/etc/group"
	install -d -o 999 -g 999 -m 700 "$host/lib/sentineld"
	printf 'dir /var/lib/redis\nprotected-mode no\nappendonly yes\nrepl-diskless-sync-delay 0\n' >"$host/lib/redis/redis.conf"
	((n > 2)) || echo 'replicaof 10.0.0.3 6379' >>"$host/lib/redis/redis.conf"
	unshare -m -u -n sh -ec "mount --bind $host/etc /etc; mount --bind $host/lib /var/lib; hostname n$n
		echo \$\$ >$host/pid; exec sleep infinity" &
	eventually test -s "$host/pid"
	ip link add "to$n" master br0 up type veth peer name eth0 netns "$(cat "$host/pid")"
	ssh "10.0.0.$n" "ip link set lo up; ip addr add 10.0.0.$n/24 dev eth0; ip link set eth0 up
		systemctl enable --now redis-server"
done
follow "sentinelctl init $* 10.0.0.1 10.0.0.2 10.0.0.3"
eventually operator sentinelctl status --wait healthy
operator sentinelctl monitor mymaster 10.0.0.3 6379 2 --set down-after-milliseconds=2000
eventually has_replicas 2
operator sentinelctl status --wait healthy
operator "printf 'set key value\nwait 2 0\n' | redis-cli -h 10.0.0.3"
before=$(pids)

if [ "$state" = dead ]; then
	ip link set to3 down
	ssh 10.0.0.3 SIGNAL=KILL systemctl disable --now redis-server sentineld
	eventually has_master_elsewhere
fi
follow "$(step 1)"
operator "$(step 2)"
eventually operator 'sentinelctl replicas mymaster | grep 10.0.0.4 | grep -w up'
[ "$state" = dead ] || operator "$(step 3)"
operator "$(step 4)"
operator "$(step 5)"
eventually is_clean
[ "$(pids)" = "$before" ]
[ "$(operator redis-cli -h 10.0.0.4 get key)" = value ]

echo "The directories match the hosts."
for host in 10.0.0.1 10.0.0.2 10.0.0.4; do
	ssh $host sentinelctl init --install "$work/10.0.0.1/home/sentineld-cluster/$host" -o json >"$work/installed"
	if grep true "$work/installed"; then exit 1; fi
done

echo "The old node comes back, and stays out."
ip link set to3 up
ssh 10.0.0.3 systemctl enable --now sentineld
eventually ssh 10.0.0.3 '{ sentinelctl status --endpoints 10.0.0.3:26479 2>&1 || true; } | grep "was removed"'
operator sentinelctl status --wait healthy
eventually is_clean

echo "A member restarts although all of its peers are gone."
ssh 10.0.0.2 'sed -i "s/^cluster-peers .*/cluster-peers 10.0.0.2 10.0.0.3 10.0.0.9/" /etc/sentineld/sentineld.conf
	systemctl disable --now sentineld; systemctl enable --now sentineld'
eventually ssh 10.0.0.2 sentinelctl status --endpoints 10.0.0.2:26479 --wait healthy
eventually operator '{ sentinelctl doctor -o json || true; } | grep cluster_peers_differ'

#!/usr/bin/env bash
# A real Kubernetes of three nodes and a real Compose on one machine, without a virtual machine or a Docker engine. As root, on Debian. All of it lives in a folder,
# LAB, and in namespaces whose root is nobody outside. Two runs at a time need a LAB each.
#
#   lab.sh get              programs and images; what is there is not fetched again
#   lab.sh test [FLAG...]   up, the Go test of this folder, down
#   lab.sh up, down         the cluster; down ends every process of it and deletes its data
#   lab.sh in CMD...        runs a program inside, such as kubectl or helm; paths are absolute
#   lab.sh compose          the test of deploy/compose, beside a podman
#
# DNS_CACHE=30 has the name server cache the names of the cluster for so many seconds.
set -euo pipefail
umask 022 # the root of the namespaces reads what is made here
here=$(cd "$(dirname "$0")" && pwd)
export LAB=${LAB:-/var/tmp/sentineld-kube}
run=$LAB/run

get() {
	local missing=() package
	command -v micromamba >/dev/null || { echo "NOT HERE: micromamba, which fetches Kubernetes from conda-forge" >&2; exit 3; }
	for package in containerd runc containernetworking-plugins iproute2 iptables conntrack catatonit busybox-static podman crun netavark aardvark-dns; do
		dpkg -s "$package" >/dev/null 2>&1 || missing+=("$package")
	done
	if [ ${#missing[@]} -gt 0 ]; then
		export DEBIAN_FRONTEND=noninteractive
		apt-get update -q
		apt-get -o DPkg::Lock::Timeout=300 install -y -q --no-install-recommends "${missing[@]}"
	fi
	mkdir -p "$LAB"/{bin,images}
	conda k8s kubernetes-{server,node,client}=1.34.3 kubernetes-helm=4.2 etcd coredns docker-compose
	conda redis6 redis-server=6.2
	cd "$here/../.."
	scripts/get-servers.sh >/dev/null
	image pause:1 '["catatonit", "-P"]' / usr/bin/catatonit
	image redis:6.2 [] "$LAB/redis6" bin/redis-server
	image redis:8 [] bin/servers/trixie-redis usr/bin/redis-{server,cli}
	image valkey:8 [] bin/servers/trixie-valkey usr/bin/valkey-server
	exporter
	[ -z "${TEST_LONG-}" ] || released
	make --no-print-directory image DIST="$LAB/images/sentineld" VERSION=1 ARCHES="$(go env GOARCH)" IMAGE=localhost/sentineld
	[ "$(stat -c %s "$LAB"/images/sentineld/*.gz)" -le 22000000 ] || { echo "the image has more than 22 MB" >&2; exit 1; }
	gunzip -c "$LAB"/images/sentineld/*.gz >"$LAB/images/sentineld.tar"
	CGO_ENABLED=0 go build -trimpath -o "$LAB/bin/" ./test/kube/box
	CGO_ENABLED=0 go test -trimpath -c -o "$LAB/bin/" ./test/kube
	# The root of the namespaces may have no right to read the checkout.
	rm -rf "$LAB"/bin/{chart,compose,guides,usual}
	cp -rL "$here"/{*.sh,usual} deploy/{chart,compose} docs/guides "$LAB/bin/"
	chmod -R a+rX "$LAB"/{bin,images,k8s,redis6}
}

# exporter builds an image from Debian's redis_exporter. Installing the package would start a service.
exporter() {
	[ -e "$LAB/images/exporter-1.tar" ] && return
	rm -rf "$LAB/exporter"
	mkdir "$LAB/exporter"
	(cd "$LAB/exporter" && apt-get download -q prometheus-redis-exporter && dpkg -x ./*.deb .)
	image exporter:1 '["prometheus-redis-exporter"]' "$LAB/exporter" usr/bin/prometheus-redis-exporter
}

# released builds the image and copies the chart of the last release.
released() {
	local commit tree=$LAB/released
	commit=$(tail -n 1 test/upgrade/releases | cut -d ' ' -f 2)
	[ -e "$tree/$commit" ] && return
	rm -rf "$tree" "$LAB/bin/released"
	mkdir "$tree"
	git archive "$commit" | tar -x -C "$tree"
	make --no-print-directory -C "$tree" image VERSION=released ARCHES="$(go env GOARCH)" IMAGE=localhost/released
	gunzip -c "$tree"/dist/*.gz >"$LAB/images/released.tar"
	cp -rL "$tree/deploy/chart" "$LAB/bin/released"
	touch "$tree/$commit"
}

# conda DIR PACKAGE...
conda() {
	[ -e "$LAB/$1/complete" ] && return
	rm -rf "${LAB:?}/$1"
	micromamba create -y -q -p "$LAB/$1" -c conda-forge "${@:2}"
	touch "$LAB/$1/complete"
}

# image TAG ENTRYPOINT TREE PROGRAM...: an image of programs and the libraries that they link. Only one with redis-cli gets a shell: the chart needs neither.
image() {
	local root program library loader file=$LAB/images/${1/:/-}.tar list=(ldd)
	[ -e "$file" ] && return
	root=$(mktemp -d)
	mkdir -p "$root"/{etc,bin,lib}
	mkdir -m 1777 "$root"/{tmp,data}
	ln -s lib "$root/lib64"
	if [ -f "$3/run" ]; then # unpacked from another Debian, with a loader of its own
		loader=$(find "$PWD/$3" -type f -name 'ld-*.so*')
		list=("$loader" --library-path "${loader%/*}" --list)
	fi
	for program in "${@:4}"; do
		cp "$3/$program" "$root/bin/"
		for library in $("${list[@]}" "$3/$program" 2>/dev/null | grep -oP '/\S+(?= \()'); do cp -f "$library" "$root/lib/"; done
	done
	if [ -e "$root/bin/redis-cli" ]; then
		cp /bin/busybox "$root/bin/"
		for program in $(busybox --list); do [ "$program" = busybox ] || ln -s busybox "$root/bin/$program"; done
	fi
	chmod -R a+rX "$root"
	SOURCE_DATE_EPOCH=0 scripts/pack-image.sh "$root" "$(go env GOARCH)" "{\"Entrypoint\": $2, \"Env\": [\"PATH=/bin\"], \"WorkingDir\": \"/data\"}" "localhost/$1" >"$file.new"
	mv "$file.new" "$file"
	rm -rf "$root"
}

inside() {
	nsenter -t "$(cat "$run.pid")" -U -m -n -p -u -i --preserve-credentials -S 0 -G 0 \
		env -u TMPDIR LAB="$LAB" PATH="$LAB/k8s/bin:/usr/sbin:/usr/bin:/sbin:/bin" HOME="$run/home" KUBECONFIG="$run/super-admin.conf" "$@"
}

up() {
	down
	mkdir -p "$run"
	chown 100000:100000 "$run"
	env -u TMPDIR "$LAB/bin/box" "$run.pid" /usr/bin/catatonit -- "$LAB/bin/control.sh" >"$run.log" 2>&1 </dev/null &
	for _ in $(seq 900); do
		[ -e "$run/started" ] && return
		kill -0 $! 2>/dev/null || break
		sleep 0.2
	done
	tail -n 5 "$run.log" "$run"/log/* >&2
	echo "the cluster has not come up" >&2
	exit 1
}

down() {
	local pid
	# The file may be from before a reboot, and the number another process's.
	if pid=$(cat "$run.pid" 2>/dev/null) && grep -qsF "$LAB/bin/control.sh" "/proc/$pid/cmdline"; then
		kill -9 "$pid"
		while grep -qs '^State:.[^Z]' "/proc/$pid/status"; do sleep 0.1; done
	fi
	rm -rf "$run" "$run.pid"
}

# compose CMD...: runs a command beside a podman of its own that has the images, with DOCKER_HOST set. All of it ends with the command.
compose() {
	rm -rf "$LAB/compose"
	mkdir -p "$LAB/compose"/{home,graph}
	cat >"$LAB/compose/containers.conf" <<-C
		[containers]
		cgroups = "disabled"
		default_ulimits = ["nofile=1024:1024", "nproc=4096:4096"]
		[engine]
		runtime = "crun"
		cgroup_manager = "cgroupfs"
		events_logger = "file"
		[network]
		network_backend = "netavark"
	C
	printf '[storage]\ndriver = "overlay"\ngraphroot = "%s"\nrunroot = "/run/containers/storage"\n' "$LAB/compose/graph" >"$LAB/compose/storage.conf"
	chown -R 100000:100000 "$LAB/compose"
	"$LAB/bin/box" "$LAB/compose.pid" /usr/bin/catatonit -- "$LAB/bin/podman.sh" "$@"
}

case ${1-} in
compose) compose "$LAB/bin/compose.sh" "$LAB/bin/compose" ;;
get | up | down) $1 ;;
in) inside "${@:2}" ;;
test)
	trap down EXIT
	up
	if ! inside "$LAB/bin/kube.test" -test.v -test.timeout 40m -lab "$LAB" "${@:2}" 2>&1 | tee "$LAB/test.log"; then
		printf '\nThe last messages of the tests:\n'
		grep -E '^panic: |--- FAIL|^ +[a-z_]+_test\.go:[0-9]+: ' "$LAB/test.log" | tail -n 8 | cut -c 1-400
		printf 'Rerun: %s\nLogs: %s\n' "$0$(printf ' %q' "$@")" "$LAB"
		exit 1
	fi
	;;
*) sed -n '2,/^set/s/^# \{0,1\}//p' "$0" >&2; exit 2 ;;
esac

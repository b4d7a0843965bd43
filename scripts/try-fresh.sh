#!/usr/bin/env bash
# Runs the first commands of README.md verbatim, in a clone of the committed tree, on a minimal
# Debian with only Go, git and make. Then runs make test again as an ordinary user. Needs root.
# "scripts/try-fresh.sh demo" runs only the commands that contain that word. LAB_ROOTFS=trixie
# selects another Debian release.
set -euo pipefail
cd "$(dirname "$0")/.."
release=${LAB_ROOTFS:-bookworm}
packages=git,make,ca-certificates # git normally pulls in ca-certificates, except in a minimal installation

mapfile -t commands < <(awk '/^```/ { n++ } n == 1 && /^make/' README.md | sed 's/ *#.*//; s/sudo //g' | grep -F -- "${1:-}")
if [ ${#commands[@]} -eq 0 ]; then
	echo "README.md begins with no command that has \"${1:-}\"" >&2
	exit 1
fi
scripts/get-rootfs.sh "$release" "$packages"

disk=$(mktemp -d) # receives the files that the commands write
trap 'rm -rf "$disk"' EXIT
mkdir "$disk"/{new,work,root}
# --no-local copies objects that this clone borrows from another repository, which the chroot cannot see.
git clone -q --no-local . "$disk/new/sentineld"

# The mounts and any leftover processes are in a namespace that is removed when the commands exit.
# Name resolution, CA certificates and mirrors come from this machine.
inside() {
	set -euo pipefail
	disk=$1 from=$2
	mount -t overlay overlay -o "lowerdir=$from,upperdir=$disk/new,workdir=$disk/work" "$disk/root"
	cd "$disk/root"
	mkdir -p usr/local/go
	mount --bind "$(go env GOROOT)" usr/local/go
	mount -o remount,ro,bind usr/local/go
	mount -t proc proc proc
	mount --rbind /dev dev
	cp -L /etc/resolv.conf /etc/hosts etc/ # debootstrap creates no hosts file, so localhost would not resolve
	cp -L /etc/ssl/certs/ca-certificates.crt etc/ssl/certs/
	apt-config dump Acquire >etc/apt/apt.conf.d/99here
	proxy=$(go env GOPROXY)
	# Both users share Go's caches, so that everything is compiled once.
	as() {
		echo "$1\$ $2"
		began=$SECONDS
		env -i HOME=/home/shared TERM=dumb PATH=/usr/local/go/bin:/usr/local/sbin:/usr/sbin:/sbin:/usr/local/bin:/usr/bin:/bin GOPROXY="$proxy" \
			chroot --userspec "$1:" . bash -c 'cd /sentineld && eval "$1"' bash "$2"
		echo "done in $((SECONDS - began)) s"
	}
	mkdir home/shared
	for command in "${@:3}"; do
		as root "$command"
	done
	if [[ " ${*:3} " == *" make test "* ]]; then
		chroot . sh -c 'useradd --no-create-home tester && chown -R tester: /home/shared /sentineld'
		as tester "make test"
	fi
}
export -f inside
unshare --mount --pid --fork --kill-child bash -c 'inside "$@"' bash "$disk" "$PWD/bin/rootfs/$release-${packages//,/-}" "${commands[@]}"

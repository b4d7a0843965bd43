#!/usr/bin/env bash
# Creates a Debian root file system in bin/rootfs, with systemd, and with Redis, Redis Sentinel and SSH,
# whose units are disabled. The hosts of test/systemd boot it, and the script also provides the programs for that.
# Needs root. For another Debian release, run "scripts/get-rootfs.sh trixie". For other packages and
# no boot support, run "scripts/get-rootfs.sh bookworm git,make".
set -euo pipefail
cd "$(dirname "$0")/.."
release=${1:-bookworm}
root=$PWD/bin/rootfs/$release${2:+-${2//,/-}} # a comma would end the path in mount options

inside=${2:-systemd,systemd-sysv,dbus,init-system-helpers,iproute2,iputils-arping,procps,python3-apt,redis-server,redis-sentinel,openssh-server,sudo}
programs=(debootstrap)
[ -n "${2:-}" ] || programs+=(systemd-nspawn:systemd-container nft:nftables ip:iproute2)

if [ "$(id -u)" -ne 0 ]; then
	echo "A root file system is made, and its hosts are booted, by root alone." >&2
	exit 1
fi

# get COMMAND... runs an apt-get command, and retries with updated package lists if it fails.
get() {
	echo "getting what makes hosts by: $*" >&2
	if ! "$@" >"$log" 2>&1 && ! { apt-get update && "$@"; } >"$log" 2>&1; then
		cat "$log" >&2
		return 1
	fi
}

log=$(mktemp)
trap 'rm -f "$log"' EXIT
export DEBIAN_FRONTEND=noninteractive PATH=$PATH:/usr/sbin

need=()
for program in "${programs[@]}"; do
	type -P "${program%:*}" >/dev/null || need+=("${program#*:}")
done
if [ ${#need[@]} -gt 0 ]; then
	if ! type -P apt-get >/dev/null; then
		echo "Missing here is what Debian calls ${need[*]}; install it." >&2
		exit 1
	fi
	get apt-get install -y --no-install-recommends "${need[@]}"
fi

# Some packages contain Go files, which ./... would treat as part of this module.
mkdir -p "${root%/*}"
echo "module rootfs" >"${root%/*}/go.mod"

# The marker's name depends on the package list, so that a different list rebuilds the root.
mark=$root/var/lib/complete-$(echo "$inside" | md5sum | cut -c1-8)
if [ -e "$mark" ]; then
	exit 0
fi

mirror=${ROOTFS_MIRROR:-$(scripts/debian-mirror.sh)}
echo "making ${root#"$PWD/"} from $mirror" >&2
rm -rf "$root"
if ! debootstrap --variant=minbase --include="$inside" "$release" "$root" "$mirror" >"$log" 2>&1; then
	tail -n 20 "$log" >&2
	exit 1
fi
rm -rf "$root"/var/cache/apt/archives/*.deb "$root"/var/lib/apt/lists/*
[ -n "${2:-}" ] || rm "$root"/etc/systemd/system/multi-user.target.wants/{redis-server,redis-sentinel,ssh}.service
touch "$mark"

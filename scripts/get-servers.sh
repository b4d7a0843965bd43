#!/usr/bin/env bash
# Puts several versions of Redis and Valkey into bin/servers, and prints each directory that
# contains a redis-server. Nothing is installed: apt downloads and verifies the packages with
# separate package lists, and the script unpacks them. Does not need root.
set -euo pipefail
cd "$(dirname "$0")/.."
room=$PWD/bin/servers

# Each entry is a Debian release and a package whose check tool acts as the server if it is invoked
# by the server's name.
servers="
bullseye redis
bookworm redis
trixie redis
trixie valkey
sid valkey
"

# run COMMAND... shows the output of a command only if it fails.
run() {
	"$@" >"$room/log" 2>&1 || {
		cat "$room/log" >&2
		return 1
	}
}

# apt COMMAND... runs apt-get for one release, isolated from this machine's packages.
apt() { run apt-get -c "$lists/apt.conf" "$@"; }

# update RELEASE downloads the package lists of a release, without this machine's post-update hooks.
update() {
	lists=$room/lists/$1
	if [ -e "$lists" ]; then
		return
	fi
	mkdir -p "$lists/lists/partial"
	echo "deb [signed-by=$keys target=Packages] $mirror $1 main" >"$lists/sources.list"
	cat >"$lists/apt.conf" <<-CONF
		#clear APT::Update::Post-Invoke;
		#clear APT::Update::Post-Invoke-Success;
		#clear APT::Default-Release;
		Dir::Etc::SourceList "$lists/sources.list";
		Dir::Etc::SourceParts "/dev/null";
		Dir::Etc::Preferences "/dev/null";
		Dir::Etc::PreferencesParts "/dev/null";
		Dir::State "$lists";
		Dir::State::Status "/dev/null";
		Dir::Cache "$lists";
	CONF
	apt update || {
		echo "The lists of Debian $1 cannot be had from $mirror." >&2
		return 1
	}
}

# unpack RELEASE FAMILY creates bin/servers/RELEASE-FAMILY.
unpack() {
	local dir=$room/$1-$2 deb loader machine
	if [ -e "$dir/complete" ]; then
		return
	fi
	echo "getting $2 of Debian $1" >&2
	update "$1"
	run scripts/unpack.sh "$dir" -c "$lists/apt.conf" "$2-tools" || {
		echo "The package $2-tools of Debian $1 cannot be had from $mirror." >&2
		return 1
	}
	ln -s "$2-check-rdb" "$dir/usr/bin/$2-server"
	printf '#!/bin/sh\nexec "${0%%/*}/run" usr/bin/%s-server "$@"\n' "$2" >"$dir/redis-server"
	chmod +x "$dir/redis-server"
	run "$dir/redis-server" --version || {
		echo "The server of Debian $1's $2-tools is unpacked and does not run here." >&2
		return 1
	}
	touch "$dir/complete"
}

for program in apt-get dpkg-deb; do
	if ! type -P "$program" >/dev/null; then
		echo "The servers are unpacked from Debian's packages, and $program is missing here." >&2
		exit 1
	fi
done
keys=$(ls /usr/share/keyrings/debian-archive-keyring.{pgp,gpg} 2>/dev/null | head -n 1) || true
if [ -z "$keys" ]; then
	echo "Debian's keys are missing here, which its packages are checked with. Install debian-archive-keyring." >&2
	exit 1
fi
mkdir -p "$room"
rm -rf "$room/lists" # left over from an interrupted run
mirror=$(scripts/debian-mirror.sh)
while read -r release family; do
	if [ -n "$release" ]; then
		unpack "$release" "$family"
		echo "$room/$release-$family"
	fi
done <<<"$servers"
rm -rf "$room/lists" "$room/log"

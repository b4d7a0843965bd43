#!/usr/bin/env bash
# Starts every program that is unpacked below bin in a root file system with only a shell and its
# libraries. Needs root.
set -euo pipefail
cd "$(dirname "$0")/.."
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT

for file in /bin/sh $(ldd /bin/sh | grep -o '/[^ ]*'); do
	install -D "$file" "$root$file"
done
mkdir -p "$root$PWD/bin"

# try PROGRAM ARGUMENT... runs a program in a mount namespace that is removed when it exits.
try() {
	if ! unshare --mount sh -c 'mount --bind bin "$0$PWD/bin" && exec chroot "$0" "$@"' "$root" "$PWD/$1" "${@:2}" >"$root/log" 2>&1; then
		cat "$root/log" >&2
		echo "$1 does not run where nothing is installed" >&2
		exit 1
	fi
	echo "$1 runs"
}

# client NAME ARGUMENT... tries a client, unless make clients found it installed on this machine.
client() {
	if grep -q unpacked "bin/clients/$1"; then
		try "bin/clients/$1" "${@:2}"
	fi
}

client haproxy -v
client redis_exporter --version
client prometheus --version
client promtool --version
client php -r 'new Redis;'
# Only the servers from Debian's packages have a "run" script and a C library of their own.
for run in bin/servers/*/run; do
	try "${run%/run}/redis-server" --version
done

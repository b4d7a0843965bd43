#!/usr/bin/env bash
# Provides the tools of the dashboard test in bin/browser: Playwright and axe from npm. It
# uses the machine's Chromium, or installs Debian's package if run as root. If no browser is
# available, the script reports that the test will be skipped.
set -euo pipefail
cd "$(dirname "$0")/.."
room=$PWD/bin/browser
mkdir -p "$room"

packages=()
type -P chromium >/dev/null || type -P google-chrome >/dev/null || packages+=(chromium)
if [ ${#packages[@]} -gt 0 ]; then
	install=(apt-get install -y --no-install-recommends "${packages[@]}")
	if ! type -P apt-get >/dev/null || [ "$(id -u)" -ne 0 ]; then
		echo "NOT HERE: ${packages[*]}; the test of the dashboard skips. On Debian: sudo ${install[*]}" >&2
		exit 0
	fi
	echo "getting a browser by: ${install[*]}" >&2
	export DEBIAN_FRONTEND=noninteractive
	if ! "${install[@]}" >"$room/log" 2>&1 && ! { apt-get update && "${install[@]}"; } >"$room/log" 2>&1; then
		tail "$room/log" >&2
		echo "NOT HERE: ${packages[*]}; the test of the dashboard skips" >&2
		exit 0
	fi
fi

scripts/check-node.sh

if ! cmp -s test/browser/node/package-lock.json "$room/complete.json"; then
	cp test/browser/node/package.json test/browser/node/package-lock.json "$room"
	if ! (cd "$room" && npm ci --ignore-scripts --no-audit --no-fund) >"$room/log" 2>&1; then
		cat "$room/log" >&2
		exit 1
	fi
	cp test/browser/node/package-lock.json "$room/complete.json"
fi

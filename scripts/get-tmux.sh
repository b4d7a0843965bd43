#!/usr/bin/env bash
# Provides tmux, in which sentinelctl top is tested. Without tmux, that test reports that it is
# skipped.
set -euo pipefail

if command -v tmux >/dev/null; then
	exit 0
fi

install='apt-get install -y --no-install-recommends tmux'

if ! command -v apt-get >/dev/null || [ "$(id -u)" -ne 0 ]; then
	echo "No tmux here: the test of sentinelctl top in a terminal will be skipped. On Debian or Ubuntu: sudo $install" >&2
	exit 0
fi

echo "getting tmux by: $install" >&2
export DEBIAN_FRONTEND=noninteractive
if ! $install >/dev/null 2>&1; then
	apt-get update >/dev/null
	$install >/dev/null
fi

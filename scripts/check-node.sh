#!/usr/bin/env bash
# Fails unless PATH has Node.js 26 or later. Debian's package is too old, so no script installs it.
set -euo pipefail

if ! found=$(node --version 2>/dev/null); then
	echo "Node.js 26 or later is needed, but PATH has no node. Install it from https://nodejs.org." >&2
	exit 1
fi
major=${found#v}
if [ "${major%%.*}" -lt 26 ]; then
	echo "Node.js 26 or later is needed, but the node in PATH is $found. Install a newer release." >&2
	exit 1
fi

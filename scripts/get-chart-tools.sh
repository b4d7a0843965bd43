#!/usr/bin/env bash
# Installs Helm and actionlint from conda-forge into bin/chart/bin.
set -euo pipefail
cd "$(dirname "$0")/.."
dir=$PWD/bin/chart
packages=(kubernetes-helm=4.2 actionlint)

if [ "$(cat "$dir/complete" 2>/dev/null)" = "${packages[*]}" ]; then
	exit 0
fi
if ! command -v micromamba >/dev/null; then
	echo "micromamba is needed to fetch Helm and actionlint. Install it, and try again." >&2
	exit 1
fi
rm -rf "$dir"
micromamba create -y -q -p "$dir" --override-channels -c conda-forge "${packages[@]}"
echo "${packages[*]}" >"$dir/complete"

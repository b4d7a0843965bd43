#!/usr/bin/env bash
# "pack-image.sh ROOT ARCH CONFIG TAG..." writes an image for docker load to stdout, without a
# Docker engine. The image contains the files in ROOT. CONFIG is the JSON with its Cmd, Env and
# similar settings. The output is reproducible for the same files and SOURCE_DATE_EPOCH.
set -euo pipefail
root=$1 arch=$2 config=$3
shift 3
export LC_ALL=C TZ=UTC

pack() { tar --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" -c "$@"; }

image=$(mktemp -d)
trap 'rm -rf "$image"' EXIT
pack -C "$root" . >"$image/layer.tar"
cat >"$image/config.json" <<-JSON
	{"architecture": "$arch", "os": "linux", "created": "$(date -u -d "@$SOURCE_DATE_EPOCH" +%FT%TZ)", "config": $config,
	 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum <"$image/layer.tar" | cut -d ' ' -f 1)"]}, "history": [{"created_by": "make image"}]}
JSON
tags=$(printf ', "%s"' "$@")
printf '[{"Config": "config.json", "RepoTags": [%s], "Layers": ["layer.tar"]}]\n' "${tags:2}" >"$image/manifest.json"
pack -C "$image" manifest.json config.json layer.tar

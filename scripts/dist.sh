#!/usr/bin/env bash
# Builds the release artifacts into the directory DIST. "packages" builds .deb and .rpm files. "all"
# first removes the output of earlier runs, and also builds tarballs, SBOMs and checksums. make sets
# DIST, VERSION, TAGS, ARCHES and FORMATS in the environment. The output is reproducible for the
# same commit, version and Go toolchain.
set -euo pipefail
cd "$(dirname "$0")/.."
export CGO_ENABLED=0 LC_ALL=C TZ=UTC
umask 022

go=${GO:-go}
nfpm=github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0
cyclonedx=github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0
ldflags="-s -w -X github.com/raftsentinel/raftsentinel/internal/version.linked=$VERSION"

# Every file gets the time of the commit, or of the changelog if the tree has no git metadata.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || stat -c %Y CHANGELOG.md)}
export SOURCE_DATE_EPOCH

# build DIR PROGRAM... builds static programs that do not depend on the path of the source tree.
build() {
	local dir=$1 program
	shift
	for program; do
		"$go" build -trimpath -buildvcs=false -tags "${TAGS:-grpcnotrace}" -ldflags "$ldflags" -o "$dir/$program" "./cmd/$program"
	done
}

# tree ARCH prints the staging directory, which has the same layout as the tarball.
tree() { echo "$DIST/stage/sentineld-$VERSION-linux-$1"; }

# stage ARCH fills the staging directory.
stage() {
	local arch=$1 tree ctl=$DIST/stage/sentinelctl shell page
	tree=$(tree "$arch")
	echo "building the programs for $arch: some minutes the first time" >&2
	rm -rf "$tree"
	mkdir -p "$tree"/{completions,docs,man,systemd}
	GOOS=linux GOARCH=$arch build "$tree" sentineld sentinelctl
	build "$DIST/stage" sentinelctl
	for shell in bash zsh fish; do
		"$ctl" completion "$shell" >"$tree/completions/sentinelctl.$shell"
	done
	"$ctl" docs sentineld.conf >"$tree/sentineld.conf"
	cp deploy/packages/sentineld.8 "$tree/man"
	for page in sentineld.conf.5 sentinelctl.1; do
		"$ctl" docs "$page" >"$tree/man/$page"
	done
	gzip -9n "$tree"/man/*
	cp -R deploy/systemd/. "$tree/systemd"
	cp -R deploy/grafana deploy/webhooks deploy/prometheus/sentineld.rules.yml "$tree"
	cp -R docs/*.md docs/concepts docs/guides docs/reference "$tree/docs"
	mkdir "$tree/docs/images"
	cp docs/images/*.png "$tree/docs/images"
	cp README.md CHANGELOG.md LICENSE "$tree"
	find "$tree" -exec touch -h -d "@$SOURCE_DATE_EPOCH" {} +
}

packages() {
	local arch format
	for arch in $ARCHES; do
		for format in $FORMATS; do
			echo "packing the .$format for $arch" >&2
			TREE=$(tree "$arch") ARCH=$arch "$go" run "$nfpm" package -f deploy/packages/nfpm.yaml -p "$format" -t "$DIST/"
		done
	done
}

tarballs() {
	local arch name
	for arch in $ARCHES; do
		name=$(basename "$(tree "$arch")")
		tar -C "$DIST/stage" --sort=name --owner=0 --group=0 --numeric-owner -c "$name" | gzip -9n >"$DIST/$name.tar.gz"
	done
}

# sboms writes the programs' dependencies as CycloneDX JSON. They are the same for all
# architectures.
sboms() {
	local program arches=($ARCHES)
	for program in sentineld sentinelctl; do
		"$go" run -trimpath "$cyclonedx" bin -json -std -noserial -notimestamp -version "v$VERSION" -output "$DIST/$program-$VERSION.cdx.json" \
			"$(tree "${arches[0]}")/$program"
	done
}

case "${1-}" in
packages)
	for arch in $ARCHES; do stage "$arch"; done
	packages
	;;
all)
	rm -rf "$DIST"/{stage,SHA256SUMS,sentineld[-_]*,sentinelctl-*}
	for arch in $ARCHES; do stage "$arch"; done
	packages
	tarballs
	sboms
	rm -rf "$DIST/stage"
	(cd "$DIST" && sha256sum sentineld[-_]* sentinelctl-* >SHA256SUMS)
	;;
*)
	echo "usage: $0 packages|all" >&2
	exit 2
	;;
esac

#!/usr/bin/env bash
# Builds released versions into bin/releases/VERSION, from the commits listed in
# test/upgrade/releases. For the given versions, or by default for the newest, it builds sentineld and
# applylog, which applies a log with that version's state machine. With TEST_LONG, it also builds
# sentineld for three older versions, and applylog for all. Existing builds are kept.
# If PROGRAMS is set, it builds only those programs of the given versions.
set -euo pipefail
cd "$(dirname "$0")/.."
list=test/upgrade/releases
# The same versions are in olderReleases in test/upgrade.
older="v0.5.0 v0.9.0 v0.15.0"
go=${GO:-go}
# Releases are static and have this build tag. Both affect the memory that the benchmark measures.
tags=grpcnotrace

# build PROGRAM VERSION builds outside this tree, so that the binary is not stamped with the current
# commit.
build() {
	local program=$1 version=$2 dir=bin/releases/$2 commit
	commit=$(grep "^$version " "$list" | cut -d' ' -f2) || {
		echo "$list does not name $version" >&2
		return 1
	}
	if [ -x "$dir/$program" ] && [ "$(cat "$dir/$program.commit" 2>/dev/null)" = "$commit $tags" ]; then
		return
	fi
	if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
		echo "$version cannot be built: this clone lacks its commit $commit. Get it by: git fetch --unshallow, or git fetch origin $commit" >&2
		return 1
	fi
	echo "building $program $version" >&2
	mkdir -p "$dir"
	rm -f "$dir/$program.commit"
	room=$(mktemp -d)
	git archive "$commit" | tar -x -C "$room"
	mkdir -p "$room/cmd/applylog"
	cp test/upgrade/applylog/main.go "$room/cmd/applylog"
	# -s -w omits the symbols, which would take half of the build time. The version variable has
	# moved between releases, and -X ignores a variable that does not exist.
	local module=github.com/raftsentinel/raftsentinel
	(cd "$room" && CGO_ENABLED=0 "$go" build -tags "$tags" -o "$OLDPWD/$dir/$program" -ldflags \
		"-s -w -X $module/cmd/version.linked=${version#v} -X $module/internal/version.linked=${version#v}" "./cmd/$program")
	rm -rf "$room"
	echo "$commit $tags" >"$dir/$program.commit"
}

room=
trap 'rm -rf "$room"' EXIT

if [ -n "${PROGRAMS:-}" ]; then
	for version in "$@"; do
		for program in $PROGRAMS; do
			build "$program" "$version"
		done
	done
	exit
fi

for version in ${*:-$(tail -n 1 "$list" | cut -d' ' -f1)}; do
	build sentineld "$version"
	build applylog "$version"
done
if [ -n "${TEST_LONG:-}" ]; then
	for version in $older; do
		build sentineld "$version"
	done
	for version in $(grep -v '^#' "$list" | cut -d' ' -f1); do
		build applylog "$version"
	done
fi

#!/usr/bin/env bash
# Prints the version of this tree. At a release tag, that is the release, such as 0.4.0. Before the
# release it is 0.4.0-dev+COMMIT, with the suffix .dirty if there are uncommitted changes. Without
# git metadata it is 0.4.0-dev. A clone without tags prints the same versions, except at the release
# itself.
set -euo pipefail
cd "$(dirname "$0")/.."

release=$(cat internal/version/RELEASE)
if ! commit=$(git rev-parse --short=12 HEAD 2>/dev/null); then
	echo "$release-dev"
	exit
fi
dirty=
if [ -n "$(git status --porcelain --untracked-files=no)" ]; then
	dirty=.dirty
elif git tag --points-at HEAD | grep -qxF "v$release"; then
	echo "$release"
	exit
fi
echo "$release-dev+$commit$dirty"

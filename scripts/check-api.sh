#!/usr/bin/env bash
# Fails if a public package has removed or changed an exported name since v0.16.0. The commit of that
# release is listed in test/upgrade/releases.
set -euo pipefail
cd "$(dirname "$0")/.."
since=v0.16.0
go=${GO:-go}
apidiff=golang.org/x/exp/cmd/apidiff@v0.0.0-20261211212107-2c960c75c82f
module=github.com/raftsentinel/raftsentinel

commit=$(grep "^$since " test/upgrade/releases | cut -d' ' -f2)
if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
	echo "the API of $since is not known: this clone lacks its commit $commit. Get it by: git fetch --unshallow, or git fetch origin $commit" >&2
	exit 1
fi
old=$(mktemp -d)
trap 'rm -rf "$old"' EXIT
git archive "$commit" | tar -x -C "$old"

failed=0
for package in api/client api/client/goredis proto/sentinel/v1; do
	(cd "$old" && "$go" run "$apidiff" -w "$old/exported" "$module/$package")
	changes=$("$go" run "$apidiff" -incompatible "$old/exported" "$module/$package")
	# A new RPC adds a method to the generated client interface, which no other code implements.
	changes=$(sed -E '/^- [A-Za-z]+ServiceClient\.[A-Za-z]+: added$/d' <<<"$changes")
	# These functions only converted the responses of nodes before v0.11.0, and no documentation showed them.
	# Delete this exception when the baseline moves past v0.16.0.
	changes=$(sed -E '/^- (ProblemsOf|VerdictOf): removed$/d' <<<"$changes")
	if [ -n "$changes" ]; then
		printf '%s has changed since %s, and programs that use it no longer build:\n%s\n' "$package" "$since" "$changes" >&2
		failed=1
	fi
done
exit "$failed"

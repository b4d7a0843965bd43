#!/usr/bin/env bash
# "get-release-package.sh VERSION" builds the .deb of a released version for this architecture into
# bin/releases/VERSION/sentineld.deb, with that release's own scripts. An existing package is kept.
set -euo pipefail
cd "$(dirname "$0")/.."
version=$1
package=$PWD/bin/releases/$version/sentineld.deb
[ ! -e "$package" ] || exit 0

commit=$(grep "^$version " test/upgrade/releases | cut -d' ' -f2)
if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
	echo "The commit of $version is missing from this clone. Run: git fetch origin $commit" >&2
	exit 1
fi
tree=$(mktemp -d)
trap 'rm -rf "$tree"' EXIT
git archive "$commit" | tar -x -C "$tree"
make --no-print-directory -C "$tree" packages VERSION="${version#v}" DIST=dist ARCHES="$("${GO:-go}" env GOARCH)" FORMATS=deb
mkdir -p "${package%/*}"
mv "$tree"/dist/*.deb "$package"

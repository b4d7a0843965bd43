#!/usr/bin/env bash
# "unpack.sh DIR PACKAGE..." unpacks Debian packages into a new directory with all their
# dependencies, including the C library, regardless of what this machine has installed. "DIR/run
# PROGRAM" runs one of the programs with those libraries. The package list may include apt-get
# options.
set -euo pipefail
dir=$1
shift

rm -rf "$dir"
mkdir -p "$dir/archives/partial"
apt-get install --download-only -y --no-install-recommends "$@" \
	-o Debug::NoLocking=1 -o "Dir::Cache::Archives=$dir/archives" -o Dir::State::Status=/dev/null
for deb in "$dir"/archives/*.deb; do
	dpkg-deb -x "$deb" "$dir"
done
rm -rf "$dir"/archives
# usr/share contains Go examples that must not become packages of this module. Only the PHP libraries are needed.
find "$dir"/usr/share -mindepth 1 -maxdepth 1 ! -name php -exec rm -rf {} +
loader=$(find "$dir" -type f -name 'ld-*.so*' -printf '%P\n')
machine=$(basename "$(dirname "$loader")") # such as x86_64-linux-gnu
cat >"$dir/run" <<-RUN
	#!/bin/sh
	dir=\${0%/*} program=\$1
	shift
	exec "\$dir/$loader" --library-path "\$dir/lib/$machine:\$dir/usr/lib/$machine" "\$dir/\$program" "\$@"
RUN
chmod +x "$dir/run"

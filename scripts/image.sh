#!/usr/bin/env bash
# Builds the image NAME for each of ARCHES, with the tags VERSION and latest. The result,
# DIST/sentineld-VERSION-image-ARCH.tar.gz, is for docker load. make sets DIST, VERSION, TAGS,
# ARCHES and NAME in the environment.
set -euo pipefail
cd "$(dirname "$0")/.."
export CGO_ENABLED=0
umask 022

SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || stat -c %Y CHANGELOG.md)}
export SOURCE_DATE_EPOCH
ldflags="-s -w -X github.com/raftsentinel/raftsentinel/internal/version.linked=$VERSION"
tag=${VERSION//+/-} # a tag cannot contain "+"
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT

# The image uses this host's CA bundle to verify webhook and Redis certificates.
mkdir -p "$root"/{etc/ssl/certs,usr/bin,tmp,tools,var/lib/sentineld} "$DIST"
for file in /etc/ssl/certs/ca-certificates.crt /etc/pki/tls/certs/ca-bundle.crt /etc/ssl/cert.pem ""; do
	[ -n "$file" ] || { echo "$0: this host has no file of certificate authorities; install ca-certificates" >&2; exit 1; }
	cp "$file" "$root/etc/ssl/certs/ca-certificates.crt" 2>/dev/null && break
done
ln -s ../usr/bin/sentinelctl "$root/tools/" # the same path as in the Redis pods of the chart
chmod 755 "$root"
chmod 1777 "$root/tmp" "$root/var/lib/sentineld" # a new volume inherits this mode, and the container may run as any user
echo 'sentineld:x:65532:65532::/tmp:/' >"$root/etc/passwd"
echo 'sentineld:x:65532:' >"$root/etc/group"

for arch in $ARCHES; do
	for program in sentineld sentinelctl; do
		GOARCH=$arch GOOS=linux ${GO:-go} build -trimpath -buildvcs=false -tags "$TAGS" -ldflags "$ldflags" -o "$root/usr/bin/$program" "./cmd/$program"
	done
	file=$DIST/sentineld-$VERSION-image-$arch.tar.gz
	scripts/pack-image.sh "$root" "$arch" '{
		"User": "65532:65532", "WorkingDir": "/var/lib/sentineld", "Entrypoint": ["sentineld"], "Env": ["PATH=/usr/bin", "container=oci", "SENTINELD_CONF_DIR=/var/lib/sentineld"],
		"ExposedPorts": {"26379/tcp": {}, "26479/tcp": {}, "26579/tcp": {}, "26679/tcp": {}}, "Volumes": {"/var/lib/sentineld": {}},
		"Healthcheck": {"Test": ["CMD", "sentineld", "health"], "Interval": 5000000000, "Timeout": 5000000000, "StartPeriod": 30000000000, "Retries": 3},
		"Labels": {"org.opencontainers.image.title": "sentineld", "org.opencontainers.image.version": "'"$VERSION"'", "org.opencontainers.image.licenses": "Apache-2.0"}
	}' "$NAME:$tag" "$NAME:latest" | gzip -9n >"$file"
	echo "$file: $NAME:$tag, $(($(stat -c %s "$file") / 1000000)) MB"
done

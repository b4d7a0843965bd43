#!/usr/bin/env bash
# Provides the programs for the client tests in bin/clients: redis-cli, redis-benchmark, python3
# with redis-py and Celery, node with ioredis, node-redis and BullMQ, ruby with redis-rb and Sidekiq, haproxy,
# redis_exporter, prometheus, promtool, and php with phpredis and Predis. Programs that the machine has are reused.
# HAProxy, Prometheus and PHP are unpacked instead of installed, because their packages add services
# or many dependencies.
set -euo pipefail
cd "$(dirname "$0")/.."
room=$PWD/bin/clients
mkdir -p "$room"

# program NAME... prints the path of the first program that exists. /usr/sbin is not in every PATH.
program() {
	local name
	for name; do
		PATH=$PATH:/usr/sbin type -P "$name" && return
	done
	return 1
}

# python_with_clients prints the path of a Python that has redis-py and Celery. Debian's packages
# work only with Debian's Python, which may not be first in PATH.
python_with_clients() {
	local python
	for python in /usr/bin/python3 python3; do
		if "$python" -c 'import celery, redis.sentinel' >/dev/null 2>&1; then
			type -P "$python"
			return
		fi
	done
	return 1
}

# ruby_with_sidekiq prints the path of a Ruby that has Sidekiq and redis-rb.
ruby_with_sidekiq() {
	local ruby
	for ruby in /usr/bin/ruby ruby; do
		if "$ruby" -e 'gem "sidekiq"; gem "redis"' >/dev/null 2>&1; then
			type -P "$ruby"
			return
		fi
	done
	return 1
}

# look finds the available programs, and lists the packages of the missing ones in $need.
look() {
	need=()
	{ cli=$(program redis-cli) && benchmark=$(program redis-benchmark); } || need+=(redis-tools)
	python=$(python_with_clients) || need+=(python3-redis python3-celery)
	ruby=$(ruby_with_sidekiq) || need+=(ruby-redis ruby-sidekiq)
}

# get COMMAND... runs an apt-get command, and retries with updated package lists if it fails.
get() {
	echo "getting clients by: $*" >&2
	if ! "$@" >"$room/log" 2>&1 && ! { apt-get update && "$@"; } >"$room/log" 2>&1; then
		cat "$room/log" >&2
		return 1
	fi
}

scripts/check-node.sh
node=$(type -P node)

look
if [ ${#need[@]} -gt 0 ]; then
	install=(apt-get install -y --no-install-recommends "${need[@]}")
	if ! type -P apt-get >/dev/null; then
		echo "Real clients are missing here. Install what Debian calls ${need[*]}." >&2
		exit 1
	fi
	if [ "$(id -u)" -ne 0 ]; then
		echo "Real clients are missing here. Run this, which starts no service:" >&2
		echo "  sudo ${install[*]}" >&2
		exit 1
	fi
	export DEBIAN_FRONTEND=noninteractive
	get "${install[@]}"
	look
	if [ ${#need[@]} -gt 0 ]; then
		echo "These are installed, and what they bring is not in PATH: ${need[*]}." >&2
		exit 1
	fi
fi

# php_with_redis prints the path of a PHP that has phpredis and Predis.
php_with_redis() {
	local php
	php=$(program php) &&
		"$php" -r 'exit(extension_loaded("redis") && stream_resolve_include_path("Predis/Autoloader.php") ? 0 : 1);' &&
		echo "$php"
}

unpacked=$room/unpacked
run="'$unpacked/run' usr" # followed by a program's path below usr
packages=()
haproxy=$(program haproxy) || { haproxy=$run/sbin/haproxy && packages+=(haproxy); }
exporter=$(program redis_exporter prometheus-redis-exporter) ||
	{ exporter=$run/bin/prometheus-redis-exporter && packages+=(prometheus-redis-exporter); }
{ prometheus=$(program prometheus) && promtool=$(program promtool); } ||
	{ prometheus=$run/bin/prometheus && promtool=$run/bin/promtool && packages+=(prometheus); }
php=$(php_with_redis) || packages+=(php-cli php-predis php-redis)
if [ ${#packages[@]} -gt 0 ] && [ "$(cat "$unpacked/complete" 2>/dev/null)" != "${packages[*]}" ]; then
	if ! type -P apt-get >/dev/null; then
		echo "More clients are missing here. Install what Debian calls ${packages[*]}." >&2
		exit 1
	fi
	get scripts/unpack.sh "$unpacked" "${packages[@]}"
	echo "${packages[*]}" >"$unpacked/complete"
fi

# provide NAME COMMAND... writes a wrapper bin/clients/NAME that runs the command. A symlink would
# not work, because some programs depend on the name that they are invoked by.
provide() {
	printf '#!/bin/sh\nexec %s "$@"\n' "${*:2}" >"$room/$1"
	chmod +x "$room/$1"
}

provide redis-cli "$cli"
provide redis-benchmark "$benchmark"
provide python3 "$python"
provide ruby "$ruby"
provide node "$node"
provide haproxy "$haproxy"
provide redis_exporter "$exporter"
provide prometheus "$prometheus"
provide promtool "$promtool"
if [ -z "$php" ]; then
	php="$run/bin/$(cd "$unpacked/usr/bin" && echo php[0-9]*) -n -d extension=igbinary -d extension=redis"
	php+=" -d 'extension_dir=$(dirname "$(find "$unpacked" -name redis.so)")'"
	php+=" -d 'include_path=$unpacked/usr/share/php'"
fi
provide php "$php"

# The long tier also tests a recent redis-py, whose defaults differ from those of Debian's version.
if [ -n "${TEST_LONG:-}" ]; then
	scripts/get-conda-tools.sh redis-py redis-py=7.4
fi

# Install the npm packages if the lock file has changed.
if ! cmp -s test/clients/node/package-lock.json "$room/complete.json"; then
	echo "getting ioredis, node-redis and BullMQ by: npm ci" >&2
	cp test/clients/node/package.json test/clients/node/package-lock.json "$room"
	if ! (cd "$room" && npm ci --include=dev --ignore-scripts --no-audit --no-fund) >"$room/log" 2>&1; then
		cat "$room/log" >&2
		exit 1
	fi
	cp test/clients/node/package-lock.json "$room/complete.json"
fi

# Node.js runs the TypeScript next to the packages that it imports, but does not check its types.
cp test/clients/node/tsconfig.json test/clients/node/*.ts "$room"
"$node" "$room/node_modules/typescript/bin/tsc" --project "$room"

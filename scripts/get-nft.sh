#!/usr/bin/env bash
# Provides nft and ip, which the tests that run as root use to simulate hosts with their own
# networks and firewalls. Without these programs, those tests are skipped.
set -euo pipefail

PATH=$PATH:/usr/sbin:/sbin
if [ "$(id -u)" -ne 0 ] || { type -P nft && type -P ip; } >/dev/null; then
	exit 0
fi

install='apt-get install -y --no-install-recommends nftables iproute2'

if ! type -P apt-get >/dev/null; then
	echo "No nft or no ip here: tests that need hosts with a network of their own will be skipped." >&2
	exit 0
fi

echo "getting nft by: $install" >&2
export DEBIAN_FRONTEND=noninteractive
if ! $install >/dev/null 2>&1; then
	apt-get update >/dev/null
	$install >/dev/null
fi

#!/usr/bin/env bash
# Prints the Debian mirror from this machine's apt sources, or Debian's own address on other
# systems. Needs neither root nor package lists.
set -euo pipefail

mirror=$(. /etc/os-release && [ "$ID" = debian ] &&
	apt-get update --print-uris | sed -n "s|^'\(.*\)/dists/$VERSION_CODENAME/InRelease'.*|\1|p" | head -n 1) || true
echo "${mirror:-http://deb.debian.org/debian}"

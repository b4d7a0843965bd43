#!/usr/bin/env bash
# "get-ansible.sh PROGRAM..." installs Debian's packages for those of ansible-playbook, ansible-lint and ssh that are
# missing. It fails if it cannot install them.
set -euo pipefail

declare -A packages=([ansible-playbook]=ansible-core [ansible-lint]=ansible-lint [ssh]=openssh-client)
need=()
for program; do
	type -P "$program" >/dev/null || need+=("${packages[$program]}")
done
[ ${#need[@]} -gt 0 ] || exit 0

if [ "$(id -u)" -ne 0 ] || ! type -P apt-get >/dev/null; then
	echo "These Debian packages are missing, and installing them needs root and apt-get: ${need[*]}" >&2
	exit 1
fi
echo "installing ${need[*]}" >&2
export DEBIAN_FRONTEND=noninteractive
install=(apt-get install -y --no-install-recommends "${need[@]}")
if ! "${install[@]}" >/dev/null 2>&1; then
	apt-get update >/dev/null
	"${install[@]}" >/dev/null
fi

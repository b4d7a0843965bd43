#!/usr/bin/env bash
# Runs ansible-lint on a copy of the collection, at the path where Ansible finds a collection by its name.
set -euo pipefail
cd "$(dirname "$0")/.."

release=$(cat internal/version/RELEASE)
if ! grep -qwF "version: $release" deploy/ansible/galaxy.yml; then
	echo "deploy/ansible/galaxy.yml must have the version $release." >&2
	exit 1
fi
if ! scripts/get-ansible.sh ansible-lint; then
	echo "NOT RUN  ansible-lint: it is not installed"
	exit 0
fi
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
mkdir -p "$tmp/ansible_collections/raftsentinel"
cp -R deploy/ansible "$tmp/ansible_collections/raftsentinel/sentineld"
cd "$tmp/ansible_collections/raftsentinel/sentineld"
# Ansible refuses non-blocking streams, and needs a UTF-8 locale.
ANSIBLE_COLLECTIONS_PATH=$tmp XDG_CACHE_HOME=$tmp/cache LC_ALL=C.UTF-8 \
	ansible-lint --offline --nocolor --strict --profile production </dev/null 2>&1 | cat

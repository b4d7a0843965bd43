#!/usr/bin/env bash
# podman.sh CMD...: runs a command beside a podman, inside the namespaces that lab.sh makes.
set -eu
mount --make-rprivate / && mount -t proc proc /proc
for tmp in /run /var/lib /etc/containers/networks; do [ ! -d $tmp ] || mount -t tmpfs tmpfs $tmp; done
mount -t tmpfs -o mode=1777 tmpfs /dev/shm
mount -t cgroup2 cgroup2 /sys/fs/cgroup # a plain view, in which nothing can be made
mount --make-rshared /
ip link set lo up
echo 1 >/proc/sys/net/ipv4/ip_forward
echo 1 >/proc/sys/net/ipv4/conf/all/arp_notify # a bridge may change its address when a container joins
export PATH=$LAB/k8s/bin:$PATH HOME=$LAB/compose/home XDG_RUNTIME_DIR=/run DOCKER_HOST=unix:///run/podman.sock
export CONTAINERS_CONF=$LAB/compose/containers.conf CONTAINERS_STORAGE_CONF=$LAB/compose/storage.conf
for image in sentineld redis-8; do podman load -q -i "$LAB/images/$image.tar"; done
podman system service -t 0 "$DOCKER_HOST" >/run/podman.log 2>&1 &
until [ -S /run/podman.sock ]; do sleep 0.1; done
# podman leaves the schedule of health checks to systemd.
(while sleep 1; do for c in $(podman ps -q); do podman healthcheck run "$c" || true; done; done) >/dev/null 2>&1 &
"$@"

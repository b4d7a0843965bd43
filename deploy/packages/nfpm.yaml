# The .deb and the .rpm. scripts/dist.sh sets ARCH, VERSION and TREE, the directory that it staged.
name: sentineld
arch: ${ARCH}
platform: linux
version: ${VERSION}
version_schema: semver
section: database
priority: optional
maintainer: raftsentinel <raftsentinel@users.noreply.github.com>
homepage: https://github.com/raftsentinel/raftsentinel
license: Apache-2.0
description: |-
  Raft-backed control plane for Redis and Valkey, replacing Redis Sentinel
  Three or more sentineld nodes monitor Redis or Valkey instances and use Raft
  to agree on the master and fail it over. Use sentinelctl to manage them.
umask: 0o022

contents:
  - {src: "${TREE}/sentineld", dst: /usr/bin/sentineld, expand: true, file_info: {mode: 0755}}
  - {src: "${TREE}/sentinelctl", dst: /usr/bin/sentinelctl, expand: true, file_info: {mode: 0755}}

  # 0640 because it may hold the passwords of masters. The group exists once the scripts have run.
  - dst: /etc/sentineld
    type: dir
    file_info: {mode: 0755}
  - src: "${TREE}/sentineld.conf"
    dst: /etc/sentineld/sentineld.conf
    type: config|noreplace
    expand: true
    file_info: {mode: 0640, owner: root, group: sentineld}

  - {src: "${TREE}/systemd/sentineld.service", dst: /usr/lib/systemd/system/sentineld.service, expand: true}
  - {src: "${TREE}/systemd/sentineld-*", dst: /usr/lib/systemd/system/, expand: true}
  # The scripts link it to where it acts, where systemd knows of it.
  - src: "${TREE}/systemd/sentineld.service.d/notify-reload.conf"
    dst: /usr/share/sentineld/notify-reload.conf
    expand: true
  - {src: deploy/packages/sentineld.preset, dst: /usr/lib/systemd/system-preset/80-sentineld.preset}
  - {src: "${TREE}/systemd/sentineld.sysusers.conf", dst: /usr/lib/sysusers.d/sentineld.conf, expand: true}

  - {src: "${TREE}/sentineld.rules.yml", dst: /usr/share/sentineld/sentineld.rules.yml, expand: true}
  - {src: "${TREE}/grafana/", dst: /usr/share/sentineld/grafana, type: tree, expand: true}
  - {src: "${TREE}/webhooks/", dst: /usr/share/sentineld/webhooks, type: tree, expand: true}

  - {src: "${TREE}/man/sentineld.8.gz", dst: /usr/share/man/man8/sentineld.8.gz, expand: true}
  - {src: "${TREE}/man/sentineld.conf.5.gz", dst: /usr/share/man/man5/sentineld.conf.5.gz, expand: true}
  - {src: "${TREE}/man/sentinelctl.1.gz", dst: /usr/share/man/man1/sentinelctl.1.gz, expand: true}

  - {src: "${TREE}/completions/sentinelctl.bash", dst: /usr/share/bash-completion/completions/sentinelctl, expand: true}
  - {src: "${TREE}/completions/sentinelctl.fish", dst: /usr/share/fish/vendor_completions.d/sentinelctl.fish, expand: true}
  - src: "${TREE}/completions/sentinelctl.zsh"
    dst: /usr/share/zsh/vendor-completions/_sentinelctl
    packager: deb
    expand: true
  - src: "${TREE}/completions/sentinelctl.zsh"
    dst: /usr/share/zsh/site-functions/_sentinelctl
    packager: rpm
    expand: true

  # Directories of our own; of a .rpm's, what is not named here would stay when it is removed.
  - {dst: /usr/share/sentineld, type: dir, file_info: {mode: 0755}}
  - {dst: /usr/share/doc/sentineld, type: dir, file_info: {mode: 0755}}
  - {dst: /usr/share/licenses/sentineld, type: dir, packager: rpm, file_info: {mode: 0755}}

  - {src: "${TREE}/README.md", dst: /usr/share/doc/sentineld/README.md, expand: true}
  - {src: "${TREE}/CHANGELOG.md", dst: /usr/share/doc/sentineld/CHANGELOG.md, expand: true}
  - {src: "${TREE}/docs/", dst: /usr/share/doc/sentineld/docs, type: tree, expand: true}
  - {src: "${TREE}/LICENSE", dst: /usr/share/doc/sentineld/copyright, packager: deb, expand: true}
  - {src: "${TREE}/LICENSE", dst: /usr/share/licenses/sentineld/LICENSE, packager: rpm, expand: true}

rpm:
  # Not the name of the machine that built it.
  buildhost: localhost
  summary: Raft-backed control plane for Redis and Valkey, replacing Redis Sentinel

overrides:
  deb:
    depends: [init-system-helpers]
    recommends: [systemd]
    scripts:
      preinstall: deploy/packages/preinstall
      postinstall: deploy/packages/deb/postinst
      preremove: deploy/packages/deb/prerm
      postremove: deploy/packages/deb/postrm
  rpm:
    depends: [systemd]
    scripts:
      preinstall: deploy/packages/preinstall
      postinstall: deploy/packages/rpm/post
      preremove: deploy/packages/rpm/preun
      postremove: deploy/packages/rpm/postun

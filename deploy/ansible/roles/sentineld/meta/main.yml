---
galaxy_info:
  author: raftsentinel
  description: Install, upgrade and configure a sentineld cluster under systemd
  license: Apache-2.0
  min_ansible_version: "2.14"
  platforms:
    - name: Debian
      versions: [all]
dependencies: []

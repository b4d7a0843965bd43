---
namespace: raftsentinel
name: sentineld
version: 0.17.0 # noqa: galaxy[version-incorrect]
readme: README.md
authors:
  - raftsentinel
description: Install and manage sentineld, a Raft-backed replacement for Redis Sentinel
license:
  - Apache-2.0
tags:
  - database
  - redis
  - valkey
repository: https://github.com/raftsentinel/raftsentinel

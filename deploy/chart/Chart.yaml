apiVersion: v2
name: sentineld
description: Highly available Redis or Valkey, with automatic failover by sentineld. Needs no operator and no Kubernetes API permissions.
type: application
version: 0.17.0
appVersion: "0.17.0"
kubeVersion: ">=1.30.0-0"
home: https://github.com/raftsentinel/raftsentinel

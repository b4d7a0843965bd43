apiVersion: v2
name: sentineld
description: Redis or Valkey with replicas, and sentineld, which keeps a master available. No operator, and no rights in the Kubernetes API.
type: application
version: 0.14.0
appVersion: "0.14.0"
kubeVersion: ">=1.30.0-0"
home: https://github.com/raftsentinel/raftsentinel

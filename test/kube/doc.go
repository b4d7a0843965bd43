// Package kube tests deploy/chart in a real Kubernetes cluster, which lab.sh creates on this
// machine. "make test-kube" runs the tests inside that cluster.
package kube

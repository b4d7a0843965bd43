// Package kube tries deploy/chart in a real Kubernetes, which lab.sh makes on this machine. The test runs inside: make test-kube.
package kube

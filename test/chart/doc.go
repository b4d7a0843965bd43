// Package chart tests the manifests that "helm template" renders from deploy/chart. It needs no
// cluster. "make test-chart" fetches Helm and runs the tests.
package chart

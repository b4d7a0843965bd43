// Package doctor diagnoses a cluster. From facts that other packages gather about nodes, masters
// and instances, it determines what is wrong, why that matters, and how to fix it.
//
// The package is pure: it uses no clock, goroutine, network or map order. The codes of its findings
// are a stable interface, and docs/reference/findings.md lists them.
package doctor

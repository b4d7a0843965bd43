// Package daemon builds a sentineld node from its configuration, and starts, reloads and stops it.
// Tests use it to run whole nodes in one process. See DESIGN.md.
package daemon

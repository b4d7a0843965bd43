// Package setup turns a parsed configuration into the values that a node and a standalone proxy run
// with. It reads the certificates, secrets and templates that the configuration names.
package setup

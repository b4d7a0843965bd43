// Package setup turns a parsed configuration into the values that a node and a standalone proxy run with.
package setup

// Package inspect examines Redis instances over short-lived connections.
package inspect

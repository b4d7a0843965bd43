// Package source tells a proxy which instances to route to.
package source

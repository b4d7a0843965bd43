// Package upgrade tests rolling upgrades from released versions to this build, and downgrades,
// while masters fail.
package upgrade

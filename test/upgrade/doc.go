// Package upgrade tests upgrades from released versions to this build: rolling upgrades and downgrades
// for the newest release, and upgrades of all nodes together for older ones.
package upgrade

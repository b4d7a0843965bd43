// Package systemd installs the Debian packages on hosts that have a real systemd and their own
// addresses, and tests routine operations and failures there. DESIGN.md describes the lab. Run it
// with make test-systemd.
package systemd

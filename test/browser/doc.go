// Package browser tests the dashboard in a real Chromium, with real nodes and Redis. `make
// test-browser` runs it.
package browser

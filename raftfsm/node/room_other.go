//go:build !linux

package node

// reserve does nothing: a full disk stops the log.
func preallocate(string, int64, int64) (int64, error) { return 0, nil }

// hasLessFreeSpace reports false: there is no room to keep.
func hasLessFreeSpace(string, uint64) bool { return false }

//go:build !linux

package node

// preallocate does nothing on this platform, so a full disk stops the log.
func preallocate(string, int64, int64) (int64, error) { return 0, nil }

// hasLessFreeSpace always returns false on this platform, because there is no reserve to protect.
func hasLessFreeSpace(string, uint64) bool { return false }

//go:build !linux

package node

// reserve does nothing: a full disk stops the log.
func reserve(string, int64, int64) (int64, error) { return 0, nil }

// lacksSpace reports false: there is no room to keep.
func lacksSpace(string, uint64) bool { return false }

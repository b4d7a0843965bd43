//go:build !failpoints

package node

// stallFailpoint does nothing in builds without the failpoints tag.
func stallFailpoint() {}

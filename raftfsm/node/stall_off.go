//go:build !failpoints

package node

func stallFailpoint() {}

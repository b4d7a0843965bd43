//go:build !linux

package network

import (
	"context"
	"errors"
	"io"
	"net"
)

// Enclose fails: only Linux has namespaces.
func Enclose(context.Context, io.Writer, io.Writer, []string, ...string) (int, error) {
	return 0, SettleIn()
}

// SettleIn fails, too.
func SettleIn() error { return errors.ErrUnsupported }

// Dial fails, too.
func Dial(context.Context, string, string) (net.Conn, error) { return nil, SettleIn() }

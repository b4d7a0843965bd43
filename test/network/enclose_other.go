//go:build !linux

package network

import (
	"context"
	"errors"
	"io"
	"net"
)

// Enclose always fails, because only Linux has namespaces.
func Enclose(context.Context, io.Writer, io.Writer, []string, ...string) (int, error) {
	return 0, SettleIn()
}

// SettleIn always fails, because only Linux has namespaces.
func SettleIn() error { return errors.ErrUnsupported }

// Dial always fails, because only Linux has namespaces.
func Dial(context.Context, string, string) (net.Conn, error) { return nil, SettleIn() }

func openTAP(string) (io.ReadWriteCloser, error) { return nil, errors.ErrUnsupported }

//go:build !linux

package sockowner

import (
	"errors"
	"net/netip"
)

func lookUp(_, _ netip.AddrPort) (int, error) { return 0, errors.ErrUnsupported }

package ports

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"syscall"

	"github.com/raftsentinel/raftsentinel/cmd/sentineld/setup"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/internal/certs"
)

// ListenFunc opens a listener, like [net.ListenConfig.Listen].
type ListenFunc = func(ctx context.Context, network, address string) (net.Listener, error)

// Listen opens one port on all bind addresses of c and returns a single listener for them. An
// optional address is skipped if the machine does not have it, or if an earlier wildcard covers it.
// Port 0 selects one free port for all addresses. directive names the port in error messages.
func Listen(ctx context.Context, open ListenFunc, c *config.Config, directive string, port int) (net.Listener, error) {
	var all []net.Listener
	for _, b := range c.Bind {
		host := b.Host
		if host == "*" {
			host = ""
		}
		l, err := open(ctx, b.Network(), net.JoinHostPort(host, strconv.Itoa(port)))
		switch {
		case err == nil:
			all = append(all, l)
			if port == 0 {
				port = l.Addr().(*net.TCPAddr).Port
			}
		case b.Optional && (isAddressUnavailable(err) || slices.ContainsFunc(all, isWildcard)):
		default:
			return nil, errors.Join(bindError(c, directive, b.Host, port, err), closeAll(all))
		}
	}
	if len(all) == 0 {
		return nil, setup.DirectiveError(c, "bind",
			fmt.Errorf("none of the addresses is available on this machine for %s %d", directive, port))
	}
	if len(all) == 1 {
		return all[0], nil
	}
	return newFanIn(all), nil
}

// isAddressUnavailable reports whether a listen error means that the machine lacks the address.
func isAddressUnavailable(err error) bool {
	_, unresolved := errors.AsType[*net.DNSError](err)
	_, unsuited := errors.AsType[*net.AddrError](err)
	return unresolved || unsuited || errors.Is(err, syscall.EADDRNOTAVAIL) || errors.Is(err, syscall.EAFNOSUPPORT)
}

// isWildcard reports whether l listens on all addresses.
func isWildcard(l net.Listener) bool {
	at, ok := l.Addr().(*net.TCPAddr)
	return ok && at.IP.IsUnspecified()
}

// bindError explains a listen error and names the directive to change. The result does not wrap
// [setup.ErrConfig], because ports become free, and addresses and DNS may appear later during a
// boot.
func bindError(c *config.Config, directive, host string, port int, err error) error {
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		at := ""
		if p := c.Location(directive); p.File != "" {
			at = p.String() + ": "
		}
		return fmt.Errorf(
			"%s%s %d is in use at %s by another process (find it with ss -ltnp); stop that process, or choose a different %s: %w",
			at,
			directive,
			port,
			host,
			directive,
			err,
		)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return setup.DirectiveError(c, "bind",
			fmt.Errorf("%s is not an address of this machine; to make the address optional, write -%[1]s: %w", host,
				err))
	}
	if dns := (*net.DNSError)(nil); errors.As(err, &dns) {
		return setup.DirectiveError(c, "bind", err)
	}
	return fmt.Errorf("%s %d at %s: %w", directive, port, host, err)
}

// ListenSentinel opens port and tls-port, and returns a single listener for the Sentinel protocol.
// It returns nil if both ports are disabled.
func ListenSentinel(
	ctx context.Context,
	open ListenFunc,
	c *config.Config,
	own *certs.Store,
	log *slog.Logger,
) (net.Listener, error) {
	var all []net.Listener
	for _, port := range []struct {
		directive string
		n         int
	}{{"port", c.Port}, {"tls-port", c.TLS.Port}} {
		if port.n == 0 {
			continue
		}
		l, err := Listen(ctx, open, c, port.directive, port.n)
		if err != nil {
			_ = closeAll(all)
			return nil, err
		}
		l = WithRetry(l, port.directive, log)
		if port.directive == "tls-port" {
			l = requireTLS(directListener{l}, own.Server(), respTLSRequired)
		}
		all = append(all, l)
	}
	switch len(all) {
	case 0:
		return nil, nil //nolint:nilnil // both are off
	case 1:
		return all[0], nil
	}
	return newFanIn(all), nil
}

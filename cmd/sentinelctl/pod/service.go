package pod

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/dnscache"
)

// serviceFile returns the file with the IP address of the first endpoint, which is the nodes'
// Service. The stop hook uses that address to request a switchover during a DNS outage.
func (h *Hooks) serviceFile() string { return filepath.Join(h.Dirs.Run, "service-ip") }

// saveServiceAddress writes [Hooks.serviceFile] unless it exists. It ignores errors, because the
// next probe tries again.
func (h *Hooks) saveServiceAddress(ctx context.Context) {
	if h.Dirs.Run == "" || len(h.Endpoints) == 0 || exists(h.serviceFile()) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	host, _, _ := net.SplitHostPort(h.Endpoints[0])
	if ips, err := net.DefaultResolver.LookupHost(ctx, host); err == nil {
		_ = writeFile(h.serviceFile(), strings.NewReader(ips[0]))
	}
}

// isUninstalled reports whether the headless Service of the pod with the given host name no longer exists. Helm deletes
// it before the pods. No replica could then connect to a new master, so a switchover would only fork the data.
func isUninstalled(ctx context.Context, host string) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_, service, _ := strings.Cut(host, ".")
	_, err := net.DefaultResolver.LookupHost(ctx, service+".")
	failure, ok := errors.AsType[*net.DNSError](err)
	return ok && failure.IsNotFound
}

// DialNode connects to one of the endpoints. If DNS fails, it uses the saved address of the Service.
func (h *Hooks) DialNode(ctx context.Context, endpoint string) (net.Conn, error) {
	var saved []byte
	if h.Dirs.Run != "" && endpoint == h.Endpoints[0] {
		saved, _ = os.ReadFile(h.serviceFile()) // Without the file, only DNS is used.
	}
	address, err := dnscache.New(net.DefaultResolver.LookupHost).Resolve(ctx, endpoint, string(saved))
	if err != nil {
		return nil, err
	}
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
)

// healthTimeout limits the HTTP request of a health check.
const healthTimeout = 3 * time.Second

// runHealthCheck requests /livez or /readyz from the configured node, prints the response and
// returns the exit code. It exists for containers, whose image has no other HTTP client.
func runHealthCheck(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	path := "livez"
	if len(args) > 0 && (args[0] == path || args[0] == "readyz") {
		path, args = args[0], args[1:]
	}
	c, ok := loadConfig(args, identity.HasCluster, stderr)
	if !ok {
		return exitUsage
	}
	if c.HTTPPort == 0 {
		fmt.Fprintln(stderr,
			"sentineld: health: the HTTP port is disabled (http-port 0); set http-port to use this check")
		return exitUsage
	}
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	url := healthURL(c, path)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		fmt.Fprintln(stderr, "sentineld: health:", err)
		return exitUsage
	}
	// The request goes to this host, whose certificate may be issued for another name.
	client := &http.Client{
		Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}},
	} //nolint:gosec // see above
	response, err := client.Do(request)
	if err != nil {
		fmt.Fprintln(stderr, "sentineld: health:", err)
		return exitFailed
	}
	defer func() { _ = response.Body.Close() }()
	if _, err := io.Copy(stdout, response.Body); err != nil || response.StatusCode != http.StatusOK {
		fmt.Fprintf(stderr, "sentineld: health: %s: %s\n", url, response.Status)
		return exitFailed
	}
	return exitDone
}

// healthURL returns the URL of path at the node's first bind address. It replaces a wildcard
// address with loopback.
func healthURL(c *config.Config, path string) string {
	scheme, host := "http", c.Bind[0].Host
	if c.TLS.HTTP {
		scheme = "https"
	}
	switch host {
	case "*", "0.0.0.0":
		host = "127.0.0.1"
	case "::*", "::":
		host = "::1"
	}
	return scheme + "://" + net.JoinHostPort(host, strconv.Itoa(c.HTTPPort)) + "/" + path
}

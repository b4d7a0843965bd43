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

	"github.com/raftsentinel/raftsentinel/internal/conf"
)

// healthTimeout bounds the question to the node.
const healthTimeout = 3 * time.Second

// runHealthCheck asks the node of this configuration for its /livez, or for /readyz, and prints the answer: for a container, whose image has no other program that could.
func runHealthCheck(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	path := "livez"
	if len(args) > 0 && (args[0] == path || args[0] == "readyz") {
		path, args = args[0], args[1:]
	}
	config, ok := loadConfig(args, stderr)
	if !ok {
		return exitUsage
	}
	if config.HTTPPort == 0 {
		fmt.Fprintln(stderr, "sentineld: health: the HTTP port is disabled (http-port 0); set http-port to use this check")
		return exitUsage
	}
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	url := healthURL(config, path)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		fmt.Fprintln(stderr, "sentineld: health:", err)
		return exitUsage
	}
	// It is this very host that is asked: the certificate may be for another name.
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}} //nolint:gosec // see above
	answer, err := client.Do(request)
	if err != nil {
		fmt.Fprintln(stderr, "sentineld: health:", err)
		return exitFailed
	}
	defer func() { _ = answer.Body.Close() }()
	if _, err := io.Copy(stdout, answer.Body); err != nil || answer.StatusCode != http.StatusOK {
		fmt.Fprintf(stderr, "sentineld: health: %s: %s\n", url, answer.Status)
		return exitFailed
	}
	return exitDone
}

// healthURL is where the node serves a path on this host.
func healthURL(c *conf.Config, path string) string {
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

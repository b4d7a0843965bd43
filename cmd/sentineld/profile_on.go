//go:build profile

package main

import (
	"context"
	"net"
	"net/http"
	_ "net/http/pprof" // registers the handlers
	"os"
)

// A build with the profile tag serves net/http/pprof on the Unix socket that SENTINELD_PPROF names.
// Release builds do not include this.
func init() {
	path := os.Getenv("SENTINELD_PPROF")
	if path == "" {
		return
	}
	l, err := new(net.ListenConfig).Listen(context.Background(), "unix", path)
	if err != nil {
		panic(err)
	}
	go func() { panic(http.Serve(l, nil)) }()
}

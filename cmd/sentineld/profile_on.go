//go:build profile

package main

import (
	"context"
	"net"
	"net/http"
	_ "net/http/pprof" // registers the handlers
	"os"
)

// init serves net/http/pprof on the Unix socket that SENTINELD_PPROF names, if it is set, and
// panics if that fails. Only a build with the profile tag includes this; release builds do not.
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

package soak

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

// churnHooks enables a notification script and a webhook on every node, triggers events, and
// disables both again. The webhook server aborts every tenth request.
func churnHooks(ctx context.Context, l *fixture) (int, error) {
	const n = 20
	var posted atomic.Int64
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	web := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		if posted.Add(1)%10 == 0 {
			panic(http.ErrAbortHandler)
		}
	})}
	go func() { _ = web.Serve(listener) }()
	defer func() { _ = web.Close() }()

	ran := l.file("ran")
	if err := errors.Join(
		os.WriteFile(ran, nil, 0o600),
		l.configure(fmt.Sprintf("webhook http://%s/", listener.Addr()), "webhook-secret-file "+l.file("secret")),
	); err != nil {
		return 0, err
	}
	script, none := l.file("script"), ""
	// Each poll makes one change, so that the nodes do not log more per round on a faster machine.
	err = lab.Poll.Until(ctx, func(ctx context.Context) error {
		timeout := int64(300000 + l.next())
		if err := l.set(ctx, lab.MasterName,
			&sentinelv1.MasterOptions{NotificationScript: &script, FailoverTimeoutMs: &timeout}); err != nil {
			return err
		}
		size, err := os.Stat(ran)
		if err != nil {
			return err
		}
		if size.Size() < int64(n*len(l.nodes)) || posted.Load() < n {
			return fmt.Errorf("scripts have run %d times, and %d events were posted", size.Size(), posted.Load())
		}
		return nil
	})
	return n, errors.Join(err, l.set(ctx, lab.MasterName, &sentinelv1.MasterOptions{NotificationScript: &none}),
		l.configure())
}

// writeHooks writes the script and the webhook secret once for all rounds. Nodes may still be
// starting the script when the next round begins, and a file cannot be written while it is being
// executed (ETXTBSY).
func (l *fixture) writeHooks() error {
	return errors.Join(
		os.WriteFile(l.file("script"), fmt.Appendf(nil, "#!/bin/sh\necho >>%s\n", l.file("ran")), 0o700),
		os.WriteFile(l.file("secret"), []byte("0123456789abcdef0123456789abcdef"), 0o600),
	)
}

func (l *fixture) file(name string) string { return filepath.Join(l.lab.Dir(), name) }

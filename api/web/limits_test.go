package web

import (
	"bufio"
	"errors"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/api/access"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

// TestConnectionBeyondTheLimitIsRejected checks that a connection beyond the limit gets an error
// and is closed, and that a new one is served after others have closed.
func TestConnectionBeyondTheLimitIsRejected(t *testing.T) {
	o := options(t, newTestNode(t), nil)
	o.Limiter = access.NewLimiter("http", func() int { return 3 }, 2, o.Log)
	s := newServer(t, o)
	addr, end := serveWith(t, s)
	ask := func() (code int, body string, closes bool) {
		c := dial(t, addr)
		defer func() { _ = c.Close() }()
		_, _ = io.WriteString(c, "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n")
		answer, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(answer.Body)
		if err != nil {
			t.Fatal(err)
		}
		return answer.StatusCode, string(text), answer.Close
	}
	s.openConns.Add(3)
	if code, body, closes := ask(); code != 503 || !closes ||
		!strings.HasPrefix(body, "this node has reached its limit of 3 HTTP connections") {
		t.Errorf(
			"beyond the limit: got %d %q, closes %v; want 503, a closed connection, and a body that starts with %q",
			code,
			body,
			closes,
			"this node has reached its limit of 3 HTTP connections",
		)
	}
	s.openConns.Add(5)
	far, began := dial(t, addr), time.Now()
	if _, err := far.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) ||
		time.Since(began) > readHeaderTimeout/2 {
		t.Errorf("far beyond the limit: got %v after %v; want an immediate close", err, time.Since(began))
	}
	_ = far.Close()
	s.openConns.Add(-5)
	s.openConns.Add(-3)
	if code, body, closes := ask(); code != 200 || closes {
		t.Errorf("below the limit: got %d %q, closes %v; want 200 and a connection that stays open", code, body, closes)
	}
	if err := end(); err != nil {
		t.Error(err)
	}
	wait.Poller{Limit: 10 * time.Second}.True(t, "closed connections are no longer counted", func() bool {
		return s.openConns.Load() == 0
	})
}

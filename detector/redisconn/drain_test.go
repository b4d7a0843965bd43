package redisconn

import (
	"errors"
	"net"
	"slices"
	"strconv"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
)

// A client counts as receiving only while the instance cannot write its reply. That is also reported
// if the instance refuses the pause.
func TestRealClientsWithPendingOutputAreListed(t *testing.T) {
	t.Parallel()
	r := realRedis(t, newStage(t), launcher.RedisOptions{})
	c := mustDial(t, &Dialer{}, target(t, r.Addr()), "")
	mustDial(t, &Dialer{}, target(t, r.Addr()), "idle")
	if _, err := c.Do(bounded(t), "SETRANGE", "large", strconv.Itoa(32<<20), "x"); err != nil {
		t.Fatal(err)
	}
	slow, err := net.Dial("tcp", r.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = slow.Close() }()
	if _, err := slow.Write([]byte("GET large\r\n")); err != nil {
		t.Fatal(err)
	}
	var want []int64
	poll.True(t, "the slow client to have output", func() bool {
		states, _ := c.ClientStates(bounded(t))
		for _, state := range states {
			if state.Addr == slow.LocalAddr().String() && state.HasOutput {
				want = []int64{state.ID}
			}
		}
		return want != nil
	})

	if got, err := c.Receiving(bounded(t)); !slices.Equal(got, want) || err != nil {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
	got, err := c.PauseAndListReceiving(bounded(t), -limit)
	if _, refused := errors.AsType[ReplyError](err); !refused || !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v and the refusal of a negative lease", got, err, want)
	}
}

// Redis crashes if CLIENT UNBLOCK reaches a client that waits in a write pause.
func TestRealUnblockWaitsForWritePause(t *testing.T) {
	t.Parallel()
	r := realRedis(t, newStage(t), launcher.RedisOptions{})
	c, inspector := mustDial(t, &Dialer{}, target(t, r.Addr()), ""), mustDial(t, &Dialer{}, target(t, r.Addr()), "")
	writer := mustDial(t, &Dialer{}, target(t, r.Addr()), "")
	if err := c.PauseWrites(bounded(t), limit); err != nil {
		t.Fatal(err)
	}
	waitBlocked := func(n int) (ids []int64) {
		t.Helper()
		poll.True(t, "the clients to wait", func() bool {
			blocked, err := c.Clients(bounded(t), func(o Client) bool { return o.Blocked })
			if err != nil {
				t.Fatal(err)
			}
			ids = idsOf(blocked)
			return len(ids) == n
		})
		return ids
	}
	results := make(chan error, 2)
	go func() {
		_, err := writer.Do(bounded(t), "SET", "k", "v")
		results <- err
	}()
	ids := waitBlocked(1)
	go func() { results <- inspector.Unblock(bounded(t), ids) }()
	waitBlocked(2)
	if err := errors.Join(c.Unpause(bounded(t)), <-results, <-results); err != nil {
		t.Error(err)
	}
}

package resp

import (
	"context"
	"fmt"
	"maps"
	"testing"
	"time"

	"google.golang.org/grpc"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// racingAPI commits a change after the server has read its local state and before the API is
// called.
type racingAPI struct {
	grpc.ClientConnInterface
	first func()
}

func (a *racingAPI) Invoke(ctx context.Context, method string, args, answer any, opts ...grpc.CallOption) error {
	if do := a.first; do != nil {
		a.first = nil
		do()
	}
	return a.ClientConnInterface.Invoke(ctx, method, args, answer, opts...)
}

func TestSetKeepsChangesFromOtherNodes(t *testing.T) {
	racing := &racingAPI{}
	r := newHarness(t, nil, func(o *Options) { racing.ClientConnInterface, o.API = o.API, racing })
	r.node.MustCommit(t, monitor("m"))
	c := r.client(t)
	setFirst := func(option, value string) {
		racing.first = func() {
			set := &raftlogv1.Set{Name: "m", Options: []*raftlogv1.OptionValue{raftfsm.OptionValue(option, value)}}
			if res, err := r.node.Commit(&raftlogv1.Command{Op: &raftlogv1.Command_Set{Set: set}}); !res.Changed {
				t.Errorf("set %s: got %v, %v; want a change", option, res, err)
			}
		}
	}

	setFirst("rename-command", "SCRIPT x")
	c.converse(step{"SENTINEL SET m rename-command SLOWLOG y rename-command CONFIG z", "+OK"})
	setFirst("rename-command", "SLOWLOG SLOWLOG")
	c.converse(step{"SENTINEL SET m rename-command config CONFIG", "+OK"})
	if got, want := r.node.Master(t,
		"m").Options.RenameCommand, map[string]string{"script": "x"}; !maps.Equal(got, want) {
		t.Errorf("got %v; want %v", got, want)
	}

	// A long down-after disables crash-after only if crash-after still has its default.
	c.converse(step{
		fmt.Sprint("SENTINEL SET m crash-after-milliseconds ", raftfsm.DefaultCrashAfter.Milliseconds()), "+OK",
	})
	setFirst(raftfsm.CrashAfterOption, "7000")
	c.converse(step{"SENTINEL SET m down-after-milliseconds 60000", "+OK"})
	if o := r.node.Master(t, "m").Options; o.CrashAfter != 7*time.Second || o.DownAfter != time.Minute {
		t.Errorf("got crash-after %v and down-after %v; want both changes", o.CrashAfter, o.DownAfter)
	}
}

func TestAnnouncePortKeepsAConcurrentAnnounceIP(t *testing.T) {
	r := newHarness(t, nil)
	r.local.meanwhile = func() { r.local.ip = "10.0.0.7" }
	r.client(t).converse(
		step{"SENTINEL CONFIG SET announce-port 7", "+OK"},
		step{"SENTINEL CONFIG GET announce-ip announce-port", "[announce-ip 10.0.0.7 announce-port 7]"},
	)
}

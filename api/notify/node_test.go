package notify

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

// testNode is the only member of its cluster. It adds commands that other nodes have proposed.
type testNode struct {
	*fakenode.Node[api.Contact]
	t *testing.T
}

// self is the Raft ID of a testNode.
const self = "self"

func newTestNode(t *testing.T, cluster string) *testNode {
	t.Helper()
	n := fakenode.New[api.Contact](t, "test",
		fakenode.Behavior{Status: api.NodeStatus{RaftID: self, ClusterID: cluster}})
	n.SetVoters(self)
	n.Register(t, &raftlogv1.RegisterNode{RaftId: self, NodeId: "n1"})
	return &testNode{Node: n, t: t}
}

// entry is a command and the node that proposed it.
type entry struct {
	proposer string
	command  *raftlogv1.Command
}

// after returns the state after more entries, without publishing it.
func (n *testNode) after(st *raftfsm.State, entries ...entry) *raftfsm.State {
	n.t.Helper()
	for _, e := range entries {
		st = fakenode.Apply(n.t, st, e.proposer, e.command)
	}
	return st
}

func (n *testNode) commitAs(proposer string, commands ...*raftlogv1.Command) {
	n.t.Helper()
	st := n.State()
	for _, c := range commands {
		st = n.after(st, entry{proposer, c})
	}
	n.Publish(st)
}

func addr(port int) *raftlogv1.Address {
	return &raftlogv1.Address{Host: "10.0.0.1", Port: uint32(port)}
}

// monitor returns the command that monitors a master. Each option is "name value".
func monitor(name string, port int, options ...string) *raftlogv1.Command {
	c := &raftlogv1.Monitor{Name: name, Address: addr(port), Options: optionValues(append(options, "quorum 1"))}
	return &raftlogv1.Command{Op: &raftlogv1.Command_Monitor{Monitor: c}}
}

func set(name string, options ...string) *raftlogv1.Command {
	return &raftlogv1.Command{
		Op: &raftlogv1.Command_Set{Set: &raftlogv1.Set{Name: name, Options: optionValues(options)}},
	}
}

func optionValues(options []string) []*raftlogv1.OptionValue {
	var out []*raftlogv1.OptionValue
	for _, o := range options {
		name, value, _ := strings.Cut(o, " ")
		out = append(out, &raftlogv1.OptionValue{Name: name, Value: value})
	}
	return out
}

func remove(name string) *raftlogv1.Command {
	return &raftlogv1.Command{Op: &raftlogv1.Command_Remove{Remove: &raftlogv1.Remove{Name: name}}}
}

// replica returns the command that adds a replica.
func replica(st *raftfsm.State, name string, port int) *raftlogv1.Command {
	m, _ := st.Master(name)
	return &raftlogv1.Command{Op: &raftlogv1.Command_StateFacts{StateFacts: &raftlogv1.StateFacts{
		Master: name, Generation: m.Generation,
		Instances: []*raftlogv1.InstanceFacts{{Address: addr(port), Role: raftfsm.RoleReplica}},
	}}}
}

// adopt returns the command that switches a master.
func adopt(st *raftfsm.State, name string, port int) *raftlogv1.Command {
	m, _ := st.Master(name)
	return &raftlogv1.Command{
		Op: &raftlogv1.Command_Adopt{
			Adopt: &raftlogv1.Adopt{Master: name, Generation: m.Generation, Address: addr(port)},
		},
	}
}

// monitorWithReplica monitors a master at port with a replica at port+1.
func (n *testNode) monitorWithReplica(name string, port int, options ...string) {
	n.t.Helper()
	n.commitAs(self, monitor(name, port, options...))
	n.commitAs(self, replica(n.State(), name, port+1))
}

func (n *testNode) switchTo(proposer, name string, port int) {
	n.t.Helper()
	n.commitAs(proposer, adopt(n.State(), name, port))
}

// logBuffer records log output.
type logBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logBuffer) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.b.String(), text)
}

func (l *logBuffer) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

// notices records published notices.
type notices struct {
	mu        sync.Mutex
	all       []string
	onPublish func() // May be nil.
}

func (n *notices) publish(notice api.Notice) {
	n.mu.Lock()
	n.all = append(n.all, notice.Channel+" "+notice.Payload)
	n.mu.Unlock()
	if n.onPublish != nil {
		n.onPublish()
	}
}

func (n *notices) list() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return append([]string(nil), n.all...)
}

// writeScript makes an executable sh script.
func writeScript(t *testing.T, dir, name, body string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+body+"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}

// poll waits for real processes and HTTP servers.
var poll = wait.Poller{Limit: 20 * time.Second, Interval: 5 * time.Millisecond}

func readFile(path string) string {
	text, err := os.ReadFile(path)
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(text))
}

func atoi(t *testing.T, text string) int {
	t.Helper()
	n, err := strconv.Atoi(text)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

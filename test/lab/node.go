package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Node is a sentineld process with connections to its gRPC and Sentinel ports.
type Node struct {
	*launcher.Node
	API
	// Client speaks the Sentinel protocol, without credentials.
	Client *redis.Client
}

// API has the gRPC services of one node.
type API struct {
	conn    *grpc.ClientConn
	Masters sentinelv1.SentinelServiceClient
	Admin   sentinelv1.AdminServiceClient
	Cluster sentinelv1.ClusterServiceClient
}

// Dial returns a connection to a node, which need not run yet. The caller closes it.
func Dial(n *launcher.Node, more ...grpc.DialOption) (API, error) {
	return DialAddr(n.GRPCAddr(), more...)
}

// DialAddr is [Dial] for a node that the lab has not started.
func DialAddr(addr string, more ...grpc.DialOption) (API, error) {
	conn, err := grpc.NewClient("passthrough:///"+addr, append([]grpc.DialOption{
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: backoff.Config{
				BaseDelay: 20 * time.Millisecond, Multiplier: 1.5, MaxDelay: 200 * time.Millisecond,
			},
			MinConnectTimeout: time.Second,
		}),
	}, more...)...)
	if err != nil {
		return API{}, err
	}
	return API{
		conn, sentinelv1.NewSentinelServiceClient(conn), sentinelv1.NewAdminServiceClient(conn),
		sentinelv1.NewClusterServiceClient(conn),
	}, nil
}

// Close closes the connection.
func (a API) Close() error { return a.conn.Close() }

// NewNode creates a node that does not run yet.
func (l *Lab) NewNode(o launcher.NodeOptions) (*Node, error) {
	n, err := l.Node(o)
	if err != nil {
		return nil, err
	}
	return l.adopt(n)
}

func (l *Lab) adopt(n *launcher.Node) (*Node, error) {
	host, _, _ := net.SplitHostPort(n.Addr()) // the launcher has joined the two
	if err := enterHostNamespace(n.Process, host); err != nil {
		return nil, err
	}
	api, err := Dial(n)
	if err != nil {
		return nil, err
	}
	l.Own(api)
	return &Node{Node: n, API: api, Client: l.Login(n.Addr(), "", "")}, nil
}

// AppendConfig adds lines to the configuration file.
func (n *Node) AppendConfig(lines ...string) error {
	text, err := os.ReadFile(n.ConfigPath())
	if err != nil {
		return err
	}
	return n.WriteConfig(append(text, strings.Join(lines, "\n")+"\n"...))
}

// WriteConfig replaces the configuration file atomically, because a running node may read it at any
// time.
func (n *Node) WriteConfig(text []byte) error {
	next := n.ConfigPath() + ".next"
	if err := os.WriteFile(next, text, 0o600); err != nil {
		return err
	}
	return os.Rename(next, n.ConfigPath())
}

// Reload makes the node read its configuration file again. It does not wait for the result.
func (n *Node) Reload() error { return n.Signal(syscall.SIGHUP) }

// Master returns a master from the node's local state, without asking the leader.
func (n *Node) Master(ctx context.Context, name string) (*sentinelv1.Master, error) {
	r, err := n.Masters.GetMaster(ctx,
		&sentinelv1.GetMasterRequest{Name: name, Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", n.Name(), err)
	}
	return r.GetMaster(), nil
}

// Events returns all retained events of a master, or of the whole cluster if master is empty.
func (n *Node) Events(ctx context.Context, master string) ([]*sentinelv1.Event, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w, err := n.Masters.WatchEvents(ctx,
		&sentinelv1.WatchEventsRequest{After: &sentinelv1.EventCursor{}, Master: master})
	if err != nil {
		return nil, err
	}
	var events []*sentinelv1.Event
	for {
		m, err := w.Recv()
		switch {
		case errors.Is(err, io.EOF):
			return nil, errors.New("the watch closed before it was synced")
		case err != nil:
			return nil, err
		case m.GetSynced() != nil:
			return events, nil
		}
		events = append(events, m.GetBatch().GetEvents()...)
	}
}

// LookUp asks a Sentinel port for the address of a master, as Sentinel clients do.
func LookUp(ctx context.Context, sentinel *redis.Client, name string) (string, error) {
	words, err := sentinel.Do(ctx, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", name).StringSlice()
	if err != nil {
		return "", err
	}
	if len(words) != 2 {
		return "", fmt.Errorf("got %q, want a host and a port", words)
	}
	return net.JoinHostPort(words[0], words[1]), nil
}

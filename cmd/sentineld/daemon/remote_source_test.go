package daemon

import (
	"context"
	"log/slog"
	"net"
	"testing"

	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/conf"
	"github.com/raftsentinel/raftsentinel/proxy/source"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// A remote source forgets a master that is removed from its configuration, because the master may
// be added again after a failover.
func TestFollowedAfterAReload(t *testing.T) {
	simulate(t, func(t *testing.T, w *harness) {
		r := w.run(w.config(1, 1))
		w.waitUntil("it leads", func() bool { return r.Status().Role == "leader" })
		r.mustCommand("SENTINEL", "MONITOR", "m", "10.9.0.1", "6379", "1")
		cluster, err := client.Dial([]string{"127.0.1.1:26479"},
			grpc.WithContextDialer(func(ctx context.Context, to string) (net.Conn, error) {
				return w.net.From("127.0.2.1")(ctx, "tcp", to)
			}))
		if err != nil {
			t.Fatal(err)
		}
		serving := func(name string) *conf.Config {
			return &conf.Config{
				Proxy: conf.ProxyConfig{Services: []raftfsm.Proxy{{Name: name, Port: 6400, To: raftfsm.ProxyMaster}}},
			}
		}
		f := source.NewRemote(cluster, serving("m"), slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			f.Run(ctx)
		}()
		w.waitUntil("the master is known", func() bool { return f.Group("m").Master.Addr == "10.9.0.1:6379" })
		f.SetConfig(serving("other"))
		w.waitUntil("it is forgotten", func() bool { return f.Group("m").Master.Addr == "" })
		f.SetConfig(serving("m"))
		w.waitUntil("it is known again", func() bool { return f.Group("m").Master.Addr == "10.9.0.1:6379" })
		cancel()
		<-done
		_ = cluster.Close()
		r.stopAndCheck()
	})
}

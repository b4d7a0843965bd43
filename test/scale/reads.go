package scale

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

const (
	readers     = 64
	readerConns = 4
	// Reads are counted for readFor, after a warm-up of readWarm.
	readWarm = time.Second
	readFor  = 5 * time.Second
	// maxReadRate exceeds the responses per second of any one reader. It sizes the buffers.
	maxReadRate = 5000
)

// reads saturates one node with lookups of one master, first the leader and then a follower. It
// reports the figures of the slower node, and compares its throughput with that of a bare gRPC server.
func reads(ctx context.Context, o Options, of subject) (out sample, err error) {
	w, err := newSetup(ctx, o, of, size{nodes: 3, groups: 1})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	if err := w.monitor(ctx, w.groups); err != nil {
		return nil, err
	}
	if err := w.settle(ctx); err != nil {
		return nil, err
	}
	defer reduceGC()()
	leader, follower, err := w.leaderAndFollower(ctx)
	if err != nil {
		return nil, err
	}
	nodes := w.Watcher.(*lab.Sentineld).Nodes
	bareRate, err := w.readFromBareServer(ctx, nodes[leader].GRPCAddr())
	if err != nil {
		return nil, fmt.Errorf("bare server: %w", err)
	}
	out = sample{}
	for _, c := range []struct {
		name string
		want sentinelv1.Consistency
	}{
		{"local", sentinelv1.Consistency_CONSISTENCY_LOCAL},
		{"linearizable", sentinelv1.Consistency_CONSISTENCY_LINEARIZABLE},
	} {
		for i, n := range []int{leader, follower} {
			who := []string{"leader", "follower"}[i]
			before, err := timesOf(w.Procs()[n : n+1])
			if err != nil {
				return nil, err
			}
			profiles := w.profile(ctx, fmt.Sprintf("reads-%s-%s", c.name, who), readFor)
			rate, p99, err := readFrom(ctx, nodes[n].GRPCAddr(), w.request(c.want))
			if err != nil {
				return nil, fmt.Errorf("%s: %w", c.name, err)
			}
			after, err := timesOf(w.Procs()[n : n+1])
			if err := errors.Join(err, profiles()); err != nil {
				return nil, err
			}
			o.logf("%s reads of the %s: %.0f/s, p99 %.2f ms, the node uses %.0f%% of a core",
				c.name, who, rate, p99, after.busiest(before))
			if was, ok := out["reads-"+c.name]; !ok || rate < was {
				out["reads-"+c.name], out["reads-"+c.name+"-p99"] = rate, p99
			}
		}
	}
	out["reads-ratio"] = out["reads-local"] / bareRate
	return out, nil
}

// request returns a lookup of the first master.
func (w *setup) request(c sentinelv1.Consistency) *sentinelv1.GetMasterRequest {
	return &sentinelv1.GetMasterRequest{Name: w.groups[0].name, Consistency: c}
}

// readFromBareServer returns the responses per second of a bare gRPC server that has a node's response.
func (w *setup) readFromBareServer(ctx context.Context, nodeAddr string) (float64, error) {
	req := w.request(sentinelv1.Consistency_CONSISTENCY_LOCAL)
	addr, err := w.startBareServer(ctx, nodeAddr, req)
	if err != nil {
		return 0, err
	}
	rate, _, err := readFrom(ctx, addr, req)
	return rate, err
}

// readFrom returns a server's responses per second, and its p99 latency in milliseconds.
func readFrom(ctx context.Context, addr string, req *sentinelv1.GetMasterRequest) (rate, p99 float64, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var (
		wg   sync.WaitGroup
		errs [readerConns]error
		took [readerConns][]time.Duration
	)
	begin := time.Now().Add(readWarm)
	end := begin.Add(readFor)
	for i := range readerConns {
		took[i] = make([]time.Duration, 0, maxReadRate*readers/readerConns*int(readFor.Seconds()))
		wg.Go(func() { took[i], errs[i] = read(ctx, addr, req, took[i], begin, end) })
	}
	wg.Wait()
	if err := errors.Join(errs[:]...); err != nil {
		return 0, 0, err
	}
	all := slices.Concat(took[:]...)
	if len(all) == 0 {
		return 0, 0, fmt.Errorf("no response within %v", readFor)
	}
	slices.Sort(all)
	return float64(len(all)) / readFor.Seconds(), millis(all[len(all)*99/100]), nil
}

// read runs the readers of one connection, and appends to took the latency of each response that
// arrives between begin and end. It validates the first and last response of each reader.
func read(
	ctx context.Context, addr string, req *sentinelv1.GetMasterRequest, took []time.Duration, begin, end time.Time,
) ([]time.Duration, error) {
	request, err := proto.Marshal(req)
	if err != nil {
		return nil, err
	}
	c, err := dial(ctx, addr, sentinelv1.SentinelService_GetMaster_FullMethodName, request)
	if err != nil {
		return nil, err
	}
	if err := c.conn.SetDeadline(end.Add(limit)); err != nil {
		return nil, err
	}
	asking := readers / readerConns
	looked := make([]bool, asking)
	for i := range asking {
		if err := c.begin(&call{index: i}); err != nil {
			return nil, err
		}
	}
	for asking > 0 {
		k, ended, err := c.next()
		if err != nil {
			return nil, err
		}
		if !ended {
			continue
		}
		now := time.Now()
		if now.After(end) || !looked[k.index] {
			looked[k.index] = true
			if err := checkResponse(k.message, req.GetName()); err != nil {
				return nil, err
			}
		}
		if now.After(end) {
			asking--
			continue
		}
		if now.After(begin) {
			took = append(took, now.Sub(k.begun))
		}
		if err := c.begin(k); err != nil {
			return nil, err
		}
	}
	return took, nil
}

func checkResponse(b []byte, name string) error {
	var m sentinelv1.GetMasterResponse
	if err := proto.Unmarshal(b, &m); err != nil {
		return err
	}
	if m.GetMaster().GetName() != name || len(m.GetMaster().GetInstances()) != 2 {
		return fmt.Errorf("not the master and its replica: %v", &m)
	}
	return nil
}

// reduceGC makes this process collect garbage a quarter as often until end is called, because the
// callers share the CPUs with the node under measurement.
func reduceGC() (end func()) {
	was := debug.SetGCPercent(400)
	return func() { debug.SetGCPercent(was) }
}

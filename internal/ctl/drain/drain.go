// Package drain drives "sentinelctl host drain" across node failures, and waits for the instances
// of an undrained host.
package drain

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/ctl/console"
	"github.com/raftsentinel/raftsentinel/internal/ctl/exit"
	"github.com/raftsentinel/raftsentinel/internal/ctl/render"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

const (
	// idleTimeout is how long a drain may report no progress before the command gives up.
	idleTimeout = 2 * time.Minute
	// maxAttempts limits how often a drain is started. Each attempt continues where the last one
	// stopped.
	maxAttempts = 5
)

var errNoProgress = exit.With(exit.Unknown,
	fmt.Errorf("the node that runs the drain has reported no progress for %v; run the command again", idleTimeout))

// API is the part of the gRPC API that a drain uses.
type API interface {
	DrainHost(context.Context, *sentinelv1.DrainHostRequest,
		...grpc.CallOption) (grpc.ServerStreamingClient[sentinelv1.DrainHostResponse], error)
}

// Run drains a host and prints the result for each instance. If the node that runs the drain
// becomes unavailable, Run sends the request again, up to maxAttempts times in total. Repeating is
// safe because every step is idempotent. If any instance could not be drained, Run returns a
// refusal, and the other instances stay drained.
func Run(ctx context.Context, api API, out *console.Console, q *sentinelv1.DrainHostRequest) error {
	var results []*sentinelv1.DrainHostResponse
	var err error
	for range maxAttempts {
		results, err = drainOnce(ctx, api, out, q, results)
		if status.Code(err) != codes.Unavailable || ctx.Err() != nil || len(results) == 0 && exit.IsNoNode(err) {
			break
		}
		out.Progressf("lost contact with the node that runs the drain; continuing on another node")
	}
	slices.SortStableFunc(results, func(x, y *sentinelv1.DrainHostResponse) int {
		return strings.Compare(x.GetMaster(), y.GetMaster())
	})
	if len(results) > 0 {
		if printed := printResults(out, q, results); printed != nil {
			return printed
		}
	}
	if err != nil {
		if len(results) > 0 {
			out.Noticef("host %s is only partly drained; run the command again", render.Printable(q.GetHost()))
		}
		return err
	}
	if n := countRefusals(results); n > 0 {
		return exit.With(exit.Refused,
			fmt.Errorf("%d of %d instances on %s could not be drained", n, len(results), q.GetHost()))
	}
	return nil
}

// drainOnce sends the drain request once and prints its progress. It merges the responses into
// results, one for each instance, and returns them even after an error. It gives up after
// idleTimeout without a response.
func drainOnce(
	ctx context.Context,
	api API,
	out *console.Console,
	q *sentinelv1.DrainHostRequest,
	results []*sentinelv1.DrainHostResponse,
) ([]*sentinelv1.DrainHostResponse, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	idleTimer := time.AfterFunc(idleTimeout, func() { cancel(errNoProgress) })
	defer idleTimer.Stop()
	stream, err := api.DrainHost(ctx, q)
	if err != nil {
		return results, err
	}
	for {
		d, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF):
			return results, nil
		case err != nil && errors.Is(context.Cause(ctx), errNoProgress):
			return results, errNoProgress
		case err != nil:
			return results, err
		}
		idleTimer.Reset(idleTimeout)
		at := slices.IndexFunc(results, func(x *sentinelv1.DrainHostResponse) bool {
			return proto.Equal(x.GetInstance(), d.GetInstance())
		})
		if at >= 0 {
			d.Changed = d.GetChanged() || results[at].GetChanged()
			results[at] = d
			continue
		}
		results = append(results, d)
		out.Progressf("%s of %s: %s", client.HostPort(d.GetInstance()), d.GetMaster(), describeResult(q, d))
	}
}

// countRefusals returns the number of Redis instances that the cluster refused to drain.
func countRefusals(results []*sentinelv1.DrainHostResponse) int {
	n := 0
	for _, d := range results {
		if d.GetRefusal() != "" {
			n++
		}
	}
	return n
}

// describeResult describes what happened to an instance, or what would happen in a dry run.
func describeResult(q *sentinelv1.DrainHostRequest, d *sentinelv1.DrainHostResponse) string {
	var parts []string
	if f := d.GetSwitchover(); f.GetSwitched() || f != nil && q.GetValidateOnly() {
		parts = append(parts, "master moves to "+client.HostPort(f.GetTo()))
	}
	if d.GetInMaintenance() {
		parts = append(parts, "in maintenance")
	}
	if d.GetRefusal() != "" {
		parts = append(parts, "refused: "+d.GetRefusal())
	}
	return strings.Join(parts, ", ")
}

// drainJSON is the JSON output of a drain.
type drainJSON struct {
	Host      string            `json:"host"`
	RequestID string            `json:"request_id"`
	DryRun    bool              `json:"dry_run"`
	Changed   bool              `json:"changed"`
	Refused   int               `json:"refused"`
	Instances []json.RawMessage `json:"instances"`
}

// printResults prints the outcome of a drain or dry run for each Redis instance, as a table or as
// JSON. A refused instance does not make it return an error.
func printResults(out *console.Console, q *sentinelv1.DrainHostRequest, results []*sentinelv1.DrainHostResponse) error {
	if out.JSON {
		document := drainJSON{
			Host: q.GetHost(), RequestID: q.GetRequestId(), DryRun: q.GetValidateOnly(),
			Refused: countRefusals(results),
		}
		for _, d := range results {
			document.Changed = document.Changed || d.GetChanged()
			document.Instances = append(document.Instances, sentinelv1.JSON(d))
		}
		return out.WriteValue(document)
	}
	t := render.NewTable("INSTANCE", "MASTER", "CHANGED", "RESULT")
	for _, d := range results {
		t.Add(client.HostPort(d.GetInstance()), d.GetMaster(), console.YesNo(d.GetChanged()), describeResult(q, d))
	}
	return t.Write(out.Out)
}

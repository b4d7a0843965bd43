// Package preview makes a confirmed command do what its prompt showed. A prompt can stay open for
// hours, and a failover in that time changes the meaning of the command.
package preview

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// maxAttempts limits how often [Commit] sends a change that conflicts with other changes.
const maxAttempts = 5

// Cluster reads a master as the leader confirms it. [session.Session] implements it.
type Cluster interface {
	LeaderMaster(ctx context.Context, name string) (*sentinelv1.Master, error)
}

// outdatedError is the refusal of a change whose preview no longer applies.
type outdatedError struct{ error }

func (e outdatedError) Unwrap() error { return e.error }

// Outdated marks a refusal as the result of a preview that no longer applies.
func Outdated(refusal error) error { return outdatedError{refusal} }

// Outdatedf formats such a refusal.
func Outdatedf(format string, args ...any) error {
	return Outdated(exit.With(exit.Refused, fmt.Errorf(format+"; nothing was changed", args...)))
}

// Repeat runs a command that previews, confirms and makes a change. If the preview was outdated, it
// prints the reason and runs the command again, so that the user decides on a new preview. If yes
// is set, the user would not be asked, so the refusal stands.
func Repeat(out *console.Console, yes bool, command func() error) error {
	for {
		err := command()
		if _, outdated := errors.AsType[outdatedError](err); !outdated || yes || !out.IsTerminal(out.In) {
			return err
		}
		out.Noticef("%s", out.Describe(err))
	}
}

// CheckMaster refuses a change if the master that its preview showed has been replaced.
func CheckMaster(shown, now *sentinelv1.Master) error {
	if proto.Equal(shown.GetAddress(), now.GetAddress()) {
		return nil
	}
	return Outdatedf("the master of %s is now %s, not %s", shown.GetName(), client.HostPort(now.GetAddress()),
		client.HostPort(shown.GetAddress()))
}

// Commit reads a master again after a prompt, and calls change unless the master has been replaced.
// To make that check atomic with the commit, the request must carry the revision or the address of
// now. Any vote changes the revision, so Commit starts over if the request conflicts with another
// change.
func Commit(ctx context.Context, c Cluster, shown *sentinelv1.Master, change func(now *sentinelv1.Master) error) error {
	for attempt := 1; ; attempt++ {
		now, err := c.LeaderMaster(ctx, shown.GetName())
		if err != nil {
			return err
		}
		if err := CheckMaster(shown, now); err != nil {
			return err
		}
		if err := change(now); status.Code(err) != codes.Aborted || attempt == maxAttempts {
			return err
		}
	}
}

package procedure

import (
	"context"
	"errors"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// errCannotSave means that an instance must not replicate, because the first write would make it exit.
var errCannotSave = errors.New("it cannot save its data, so it waits as a replica of the unused address")

// checkCanSave returns errCannotSave if the instance behind c, whose current INFO is given, rejects writes with
// MISCONF. It asks the instance, because the probes may not have noticed yet.
func (x *execution) checkCanSave(ctx context.Context, a raftfsm.Addr, c Conn, info *detector.Info) error {
	if !info.SaveFailed {
		return nil
	}
	if info.IsParkedWithoutMisconf() {
		return errCannotSave
	}
	ctx, cancel := x.clock.WithTimeout(ctx, x.instances.Deadline(a))
	defer cancel()
	class, err := c.Ping(ctx)
	if class == detector.ReplyMisconf {
		return errCannotSave
	}
	return err
}

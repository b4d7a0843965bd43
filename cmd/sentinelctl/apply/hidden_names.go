package apply

import (
	"context"
	"maps"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/applyplan"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/config"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// confirmHiddenNames replaces each hidden name of a renamed command in masters with the name in the
// file, if the cluster confirms that the two are equal. A name that stays hidden is a difference.
func (a *Applier) confirmHiddenNames(
	ctx context.Context,
	seeds []config.Seed,
	masters map[string]*sentinelv1.Master,
) error {
	for _, q := range applyplan.NameChecks(seeds, masters) {
		resp, err := a.API.UpdateMaster(ctx, q)
		switch why, _ := exit.Reason(err); {
		case status.Code(err) == codes.PermissionDenied: // A read-only user can still preview the file.
			a.Console.Noticef("warning: this user cannot compare the name of a renamed command of %s",
				render.Printable(q.GetName()))
		case why == "SENTINELS_ACTIVE", err == nil && resp.GetChanged():
			continue
		case err != nil:
			return err
		}
		maps.Copy(masters[q.GetName()].GetOptions().GetRenameCommand(), q.GetOptions().GetRenameCommand())
	}
	return nil
}

package api

import (
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// checkScriptChanges refuses changes of script paths unless this node's configuration file allows
// them. Access to a port must not be enough to choose the programs that a node runs. If changes are
// allowed, a new path must be a script that this node can run.
func (s *adminService) checkScriptChanges(now, wanted raftfsm.Options) error {
	for _, o := range []struct{ name, was, is string }{
		{"notification-script", now.NotificationScript, wanted.NotificationScript},
		{"client-reconfig-script", now.ClientReconfigScript, wanted.ClientReconfigScript},
	} {
		switch {
		case o.was == o.is:
			continue
		case !s.scriptsReconfig && !slices.Contains(s.allowedScripts, o.is):
			remedy := "add this line to the node's configuration file: sentinel deny-scripts-reconfig no"
			if o.is != "" {
				remedy = fmt.Sprintf("use an absolute path that is in allow-scripts on each node, unlike %q, or %s",
					o.is, remedy)
			}
			return apierror.New(
				codes.PermissionDenied,
				sentinelv1.ErrorReason_ERROR_REASON_SCRIPTS_DENIED,
				"%s cannot be changed at runtime; nothing was changed. To allow it, %s",
				o.name, remedy,
			)
		case o.is == "" || s.checkScript == nil:
			continue
		}
		if err := s.checkScript(o.is); err != nil {
			e := apierror.Invalid("%s: %v", o.name, err)
			e.Meta = map[string]string{"script": o.name}
			return e
		}
	}
	return nil
}

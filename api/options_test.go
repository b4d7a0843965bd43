package api

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/preflight"
	"github.com/raftsentinel/raftsentinel/detector"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// An explicit keep-lost-writes is refused if the Redis user cannot read lost writes, both when the option is
// set and when the user is changed later. The default and a new master are never refused.
func TestKeepLostWritesNeedsPsync(t *testing.T) {
	master, replica := preflight.Inspection{Info: &detector.Info{Role: raftfsm.RoleMaster}},
		preflight.Inspection{Info: &detector.Info{Role: raftfsm.RoleReplica}}
	denied := replica
	denied.MissingPermissions = []preflight.MissingPermission{
		{
			Option: "keep-lost-writes", Permission: "+psync",
			Text: "NOPERM this user has no permissions to run the 'psync' command",
		},
	}
	deniedMaster := master
	deniedMaster.MissingPermissions = denied.MissingPermissions
	inspector := fakeInspector{"10.0.0.1:6379": master, "10.0.0.2:6379": denied, "10.0.0.3:6379": deniedMaster}
	r := newHarness(t, func(o *Options) { o.Inspector = inspector })
	r.monitor(t, "m", "10.0.0.1")
	r.replica(t, "10.0.0.2")
	set := func(o *sentinelv1.MasterOptions, force bool) ([]string, error) {
		resp, err := r.admin.UpdateMaster(t.Context(),
			&sentinelv1.UpdateMasterRequest{Name: "m", Options: o, Force: force})
		return resp.GetWarnings(), err
	}
	refused := func(err error, at string) {
		t.Helper()
		wantError(t, err, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_COMMANDS_MISSING)
		if !strings.Contains(err.Error(), "+psync") || !strings.Contains(err.Error(), at) ||
			strings.Contains(err.Error(), "10.0.0.1:6379") {
			t.Errorf("got %q; want the missing ACL permission, and only %s", err, at)
		}
	}
	if w, err := set(&sentinelv1.MasterOptions{AuthUser: new("first")}, false); err != nil || len(w) > 0 {
		t.Errorf("with the default: got %q, %v; want no warning and no error", w, err)
	}
	keep := &sentinelv1.MasterOptions{KeepLostWrites: new(true)}
	_, err := set(keep, false)
	refused(err, "10.0.0.2:6379")
	inspector["10.0.0.2:6379"] = replica
	if w, err := set(keep, false); err != nil || len(w) > 0 {
		t.Errorf("with the permission: got %q, %v; want no warning and no error", w, err)
	}
	inspector["10.0.0.2:6379"] = denied
	_, err = set(&sentinelv1.MasterOptions{AuthUser: new("other")}, false)
	refused(err, "10.0.0.2:6379")
	if w, err := set(&sentinelv1.MasterOptions{AuthUser: new("other")}, true); err != nil || len(w) != 1 {
		t.Errorf("forced: got %q, %v; want a warning and no error", w, err)
	}
	if w, err := set(&sentinelv1.MasterOptions{KeepLostWrites: new(false)}, false); err != nil || len(w) > 0 {
		t.Errorf("turned off: got %q, %v; want no warning and no error", w, err)
	}
	added, err := r.admin.MonitorMaster(t.Context(), &sentinelv1.MonitorMasterRequest{
		Name: "n", Address: addr("10.0.0.3", 6379),
		Options: &sentinelv1.MasterOptions{Quorum: new(int32(2)), KeepLostWrites: new(true)},
	})
	if err != nil || !strings.Contains(strings.Join(added.GetWarnings(), ""), "+psync") {
		t.Errorf("a new master: got %q, %v; want only a warning", added.GetWarnings(), err)
	}
}

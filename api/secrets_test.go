package api

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"github.com/raftsentinel/raftsentinel/api/access"
	"github.com/raftsentinel/raftsentinel/internal/acl"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// newSecretsHarness returns a node with the master m, an open default user, and users whose
// password is "door".
func newSecretsHarness(t *testing.T) *harness {
	t.Helper()
	return newSecretsHarnessAt(t, raftfsm.Level)
}

func newSecretsHarnessAt(t *testing.T, level uint32) *harness {
	t.Helper()
	users, err := acl.Parse(`user admin on >door &* +@all
		user guest on nopass &* +@all
		user operator on >door &* +subscribe +sentinel
		user reader on >door &* +subscribe +sentinel|get-master-addr-by-name +sentinel|masters
		user app on >door &* +subscribe +sentinel|get-master-addr-by-name +sentinel|masters +sentinel|sentinels
		user migrated on >door &* +@all ` + acl.WithoutSecrets)
	if err != nil {
		t.Fatal(err)
	}
	r := newHarnessOn(t, newTestNodeAt(t, level), func(o *Options) {
		o.Access = access.New(o.Log)
		o.Access.SetFileUsers(users)
	})
	r.monitor(t, "m", "10.0.0.1")
	return r
}

// asUser returns a context with the credentials of a user, or with none if user is empty.
func asUser(t *testing.T, user string) context.Context {
	t.Helper()
	if user == "" {
		return t.Context()
	}
	return metadata.AppendToOutgoingContext(t.Context(), "authorization",
		"Basic "+base64.StdEncoding.EncodeToString([]byte(user+":door")))
}

func (r *harness) commitOption(t *testing.T, option, value string) {
	t.Helper()
	r.node.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_Set{Set: &raftlogv1.Set{
		Name: "m", Options: []*raftlogv1.OptionValue{raftfsm.OptionValue(option, value)},
	}}})
}

func TestStoredSecretsRequireCredentials(t *testing.T) {
	for option, value := range map[string]string{"quorum": "1", "auth-pass": "hush", "rename-command": "CONFIG hush"} {
		r := newSecretsHarness(t)
		data, _, err := r.backup(t, sentinelv1.Consistency_CONSISTENCY_LOCAL)
		if err != nil {
			t.Fatal(err)
		}
		r.commitOption(t, option, value)
		for user, refused := range map[string]bool{
			"": option != "quorum", "guest": option != "quorum", "migrated": true, "admin": false,
		} {
			ctx, errs := asUser(t, user), map[string]error{}
			stream, err := r.cluster.CreateBackup(ctx, &sentinelv1.CreateBackupRequest{})
			if err != nil {
				t.Fatal(err)
			}
			_, errs["backup"] = stream.Recv()
			_, errs["restore"] = r.restore(ctx, t, data,
				&sentinelv1.RestoreBackupRequest{Replace: true, ValidateOnly: true})
			_, errs["set user"] = r.admin.SetUser(ctx, &sentinelv1.SetUserRequest{Name: "ada"})
			_, errs["remove user"] = r.admin.RemoveUser(ctx, &sentinelv1.RemoveUserRequest{Name: "ada"})
			for call, err := range errs {
				if want := map[bool]codes.Code{true: codes.PermissionDenied}[refused]; status.Code(err) != want {
					t.Errorf("with %s, %s as %q: got %v, want %v", option, call, user, err, want)
				}
			}
		}
	}
}

func TestRenamedCommandsDependOnTheCaller(t *testing.T) {
	r := newSecretsHarness(t)
	for _, command := range []string{"config", "psync", "wait"} {
		r.commitOption(t, "rename-command", command+" hush-"+command)
	}
	check := func(call, user string, m *sentinelv1.Master, want string) {
		t.Helper()
		names := m.GetOptions().GetRenameCommand()
		shown := slices.DeleteFunc(
			slices.Sorted(maps.Keys(names)),
			func(c string) bool { return names[c] != "hush-"+c },
		)
		if len(names) != 3 || strings.Join(shown, " ") != want {
			t.Errorf("%s as %q: got %v; want three commands, with the names of %q", call, user, names, want)
		}
	}
	watch := func(user string) *sentinelv1.Master {
		stream, err := r.app.WatchMasters(asUser(t, user), &sentinelv1.WatchMastersRequest{})
		if err != nil {
			t.Fatal(err)
		}
		first, err := stream.Recv()
		if err != nil {
			t.Fatal(err)
		}
		return first.GetMaster()
	}
	check("watch without synchronous mode", "reader", watch("reader"), "")
	r.commitOption(t, raftfsm.SyncOption, raftfsm.SyncOn)
	const all = "config psync wait"
	// The administrator is first, so that its messages are in the cache.
	for _, c := range []struct{ user, lookup, watch string }{
		{"admin", all, all},
		{"operator", all, all},
		{"reader", "psync", "wait"},
		{"app", "", ""},
		{"", "", ""},
		{"guest", "", ""},
		{"migrated", "", ""},
	} {
		one, err := r.app.GetMaster(asUser(t, c.user), &sentinelv1.GetMasterRequest{Name: "m"})
		if err != nil {
			t.Fatal(err)
		}
		list, err := r.app.ListMasters(asUser(t, c.user), &sentinelv1.ListMastersRequest{})
		if err != nil {
			t.Fatal(err)
		}
		check("GetMaster", c.user, one.GetMaster(), c.lookup)
		check("ListMasters", c.user, list.GetMasters()[0], c.lookup)
		check("watch", c.user, watch(c.user), c.watch)
	}

	var public bytes.Buffer
	for _, f := range r.server.BundleFiles() {
		if err := f.Write(&public); err != nil {
			t.Fatal(err)
		}
	}
	direct, err := sentinelv1.NewSentinelServiceClient(r.server.Direct()).GetMaster(t.Context(),
		&sentinelv1.GetMasterRequest{Name: "m"})
	_, conflict := r.admin.MonitorMaster(t.Context(), &sentinelv1.MonitorMasterRequest{
		Name: "m", Address: addr("10.0.0.1", 6379),
		Options: &sentinelv1.MasterOptions{Quorum: new(int32(2)), RenameCommand: map[string]string{"config": "guess"}},
	})
	if got := fmt.Sprint(public.String(), direct, conflict); err != nil || strings.Contains(got, "hush") {
		t.Errorf("got %v, or a name in a bundle, an in-process response or an error: %s", err, got)
	}
}

// A proxy keeps the names that it had before an upgrade, and is reported as soon as it needs another one.
func TestProxiesKeepOnlyLegacyNames(t *testing.T) {
	for _, user := range []string{"", "app"} {
		r := newSecretsHarnessAt(t, 14)
		r.commitOption(t, "rename-command", "wait old")
		r.commitOption(t, "rename-command", "config old2")
		r.commitOption(t, raftfsm.SyncOption, raftfsm.SyncOn)
		check := func(step, wait, hidden string) {
			t.Helper()
			stream, err := r.app.WatchMasters(asUser(t, user), &sentinelv1.WatchMastersRequest{})
			if err != nil {
				t.Fatal(err)
			}
			first, err := stream.Recv()
			want := map[string]string{"wait": wait, "config": raftfsm.HiddenName}
			if got := first.GetMaster().GetOptions().GetRenameCommand(); !maps.Equal(got, want) ||
				first.GetProtectedMode() {
				t.Errorf("%s, as %q: got %v, %v; want %v without protected mode", step, user, first, err, want)
			}
			_, err = r.app.ReportProxy(asUser(t, user),
				&sentinelv1.ReportProxyRequest{Proxies: []*sentinelv1.StandaloneProxy{{Master: "m"}}})
			var got []string
			for _, p := range r.server.FaultyProxies(slices.Collect(r.node.State().Masters())) {
				got = append(got, p.GetHiddenCommands()...)
			}
			if err != nil || strings.Join(got, " ") != hidden {
				t.Errorf("%s, as %q: %v is reported as hidden, %v; want %q", step, user, got, err, hidden)
			}
		}
		check("during the upgrade", "old", "")
		r.node.SetFeatureLevel(t, raftfsm.Level)
		check("upgraded", "old", "")
		r.commitOption(t, "rename-command", "wait new")
		check("renamed again", raftfsm.HiddenName, "wait")
	}
}

func TestHiddenNameIsNeverStored(t *testing.T) {
	r := newSecretsHarness(t)
	r.commitOption(t, "rename-command", "config hush")
	update := func(path string, names map[string]string) error {
		_, err := r.admin.UpdateMaster(t.Context(), &sentinelv1.UpdateMasterRequest{
			Name: "m", Options: &sentinelv1.MasterOptions{RenameCommand: names},
			UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{path}},
		})
		return err
	}
	for _, path := range []string{"rename_command", "rename_command.config"} {
		if err := update(path, map[string]string{"config": raftfsm.HiddenName, "script": "new"}); err != nil {
			t.Errorf("%s: %v", path, err)
		}
	}
	if err := update("rename_command", map[string]string{"info": raftfsm.HiddenName}); err == nil {
		t.Error("a hidden name was accepted for a command that is not renamed")
	}
	want := map[string]string{"config": "hush", "script": "new"}
	if got := r.node.Master(t, "m").Options.RenameCommand; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestBackupOmitsFormerNames(t *testing.T) {
	r := newSecretsHarness(t)
	r.commitOption(t, "rename-command", "config hush")
	r.commitOption(t, "rename-command", "config config")
	data, _, err := r.backup(t, sentinelv1.Consistency_CONSISTENCY_LOCAL)
	if err != nil || r.node.State().StoresSecret() || bytes.Contains(data, []byte("hush")) {
		t.Errorf("got %v, or a former name counts as stored or is in the backup", err)
	}
}

package api

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/internal/acl"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
)

// backup adds an administrator and fetches a backup. It also returns the number of messages that it took.
func (r *harness) backup(t *testing.T, c sentinelv1.Consistency) (data []byte, pieces int, err error) {
	t.Helper()
	admin, err := acl.New("admin").With("on", ">door", "&*", "+@all")
	if err != nil {
		t.Fatal(err)
	}
	gate := r.server.auth.access
	gate.SetFileUsers(gate.Users().With(admin))
	stream, err := r.cluster.CreateBackup(asUser(t, "admin"), &sentinelv1.CreateBackupRequest{Consistency: c})
	if err != nil {
		t.Fatal(err)
	}
	for {
		part, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return data, pieces, nil
		}
		if err != nil {
			return nil, 0, err
		}
		if part.GetClusterId() != r.node.State().Cluster().PublicID || part.GetRevision() != r.node.State().Index() {
			t.Errorf("got a chunk of cluster %s at revision %d; want %v, %v", part.GetClusterId(), part.GetRevision(),
				r.node.State().Cluster().PublicID, r.node.State().Index())
		}
		data = append(data, part.GetData()...)
		pieces++
	}
}

// restore sends a backup in chunks. Only the first message has the options.
func (r *harness) restore(
	ctx context.Context,
	t *testing.T,
	data []byte,
	how *sentinelv1.RestoreBackupRequest,
) (*sentinelv1.RestoreBackupResponse, error) {
	t.Helper()
	stream, err := r.cluster.RestoreBackup(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for part := range slices.Chunk(data, 1000) {
		how.Data = part
		if err := stream.Send(how); err != nil {
			break
		}
		how = &sentinelv1.RestoreBackupRequest{}
	}
	return stream.CloseAndRecv()
}

func TestCreateBackupStreamsCompleteStateInChunks(t *testing.T) {
	r := newHarness(t, func(o *Options) { o.Version = "1.2.3" })
	for i := range 1500 {
		r.node.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_Monitor{Monitor: &raftlogv1.Monitor{
			Name:    fmt.Sprintf("m%04d", i),
			Address: &raftlogv1.Address{Host: fmt.Sprintf("10.%d.%d.1", i/250, i%250), Port: 6379},
			Options: []*raftlogv1.OptionValue{{Name: "quorum", Value: "2"}, {Name: "auth-pass", Value: "secret"}},
		}}})
	}
	data, pieces, err := r.backup(t, 0)
	if err != nil || pieces < 2 {
		t.Fatalf("got %d chunks, %v; want at least 2 chunks", pieces, err)
	}
	b, err := raftfsm.ReadBackup(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	if m, _ := b.State.Master("m0000"); b.State.MasterCount() != 1500 || m.Options.AuthPass.Reveal() != "secret" {
		t.Errorf("got %d masters, %+v; want 1500 masters, and the password to be kept", b.State.MasterCount(), m)
	}
	if b.Node != "a" || b.Version != "1.2.3" || b.Local || b.AgeMs != 0 ||
		time.Since(time.UnixMilli(b.TakenAtMs)) > time.Minute {
		t.Errorf("got %+v; want a current backup that is not local, just taken by node a in version 1.2.3", b)
	}
	// Without a leader, the backup is of the node's local state and is marked as such.
	r.node.Set(func(b *fakenode.Behavior) { b.ReadErr = errNoLeader })
	_, _, err = r.backup(t, 0)
	wantError(t, err, codes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_NO_LEADER)
	data, _, err = r.backup(t, sentinelv1.Consistency_CONSISTENCY_LOCAL)
	if err != nil {
		t.Fatal(err)
	}
	if b, err = raftfsm.ReadBackup(bytes.NewReader(data)); err != nil || !b.Local || b.AgeMs != 7 ||
		b.State.MasterCount() != 1500 {
		t.Errorf("got %+v, %v; want a backup of the local state, 7 ms old, with 1500 masters", b, err)
	}
}

func TestRestoreBackupIsIdempotentAndOverwritesOnlyWithReplace(t *testing.T) {
	from := newHarness(t)
	from.monitor(t, "a", "10.0.0.1")
	from.monitor(t, "b", "10.0.0.2")
	data, _, err := from.backup(t, 0)
	if err != nil {
		t.Fatal(err)
	}
	r := newHarness(t)
	same := func() *sentinelv1.RestoreBackupRequest { return &sentinelv1.RestoreBackupRequest{} }
	before := r.node.State()
	dry, err := r.restore(t.Context(), t, data, &sentinelv1.RestoreBackupRequest{ValidateOnly: true})
	if err != nil || !dry.GetChanged() || dry.GetMasters() != 2 || dry.GetClusterId() != "c1" ||
		r.node.State() != before {
		t.Fatalf(
			"validate only: got %v, %v; want a preview that restores 2 masters to cluster c1, and an unchanged state",
			dry,
			err,
		)
	}
	done, err := r.restore(t.Context(), t, data, same())
	if err != nil || !done.GetChanged() || done.GetMasters() != 2 || done.GetEpoch() <= from.node.State().Epoch() {
		t.Fatalf("got %v, %v; want 2 restored masters and an epoch above %v", done, err, from.node.State().Epoch())
	}
	if got := r.node.State().Cluster(); got.ID != "c1" || got.PublicID == "c1" || got.PublicID != done.GetClusterId() {
		t.Errorf("got %+v, %v; want the cluster to keep its ID c1, and to get the new public ID %v",
			got, done, done.GetClusterId())
	}
	resp, err := r.app.GetMaster(t.Context(), &sentinelv1.GetMasterRequest{Name: "a"})
	if err != nil || resp.GetClusterId() != done.GetClusterId() ||
		!strings.HasPrefix(resp.GetMaster().GetPause().GetReason(), "restored from a backup of ") {
		t.Errorf("got %v, %v; want cluster ID %v, and a pause whose reason starts with %q",
			resp, err, done.GetClusterId(), "restored from a backup of ")
	}
	// A caller can repeat a restore whose outcome is unknown.
	proposed := r.node.proposed()
	again, err := r.restore(t.Context(), t, data, same())
	if err != nil || again.GetChanged() || again.GetClusterId() != done.GetClusterId() ||
		r.node.proposed() != proposed {
		t.Errorf("got %v, %v; want no change and no proposal, and still the cluster ID %v",
			again, err, done.GetClusterId())
	}
	r.remove(t, "a")
	_, err = r.restore(t.Context(), t, data, same())
	wantError(t, err, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_CONFLICT)
	r.monitor(t, "c", "10.0.0.3")
	replaced, err := r.restore(t.Context(), t, data, &sentinelv1.RestoreBackupRequest{Replace: true})
	if err != nil || !replaced.GetChanged() || !slices.Equal(replaced.GetRemoved(), []string{"c"}) ||
		replaced.GetEpoch() <= done.GetEpoch() ||
		replaced.GetClusterId() == done.GetClusterId() {
		t.Errorf("got %v, %v; want master c to be removed, an epoch above %v, and a cluster ID other than %v",
			replaced, err, done.GetEpoch(), done.GetClusterId())
	}
	// The same backup can be restored again after the masters have been removed.
	r.remove(t, "a")
	r.remove(t, "b")
	if once, err := r.restore(t.Context(), t, data, same()); err != nil || !once.GetChanged() {
		t.Errorf("got %v, %v; want a change", once, err)
	}
}

func TestRestoreRefusesBadBackups(t *testing.T) {
	from := newHarness(t)
	from.monitor(t, "a", "10.0.0.1")
	data, _, err := from.backup(t, 0)
	if err != nil {
		t.Fatal(err)
	}
	r := newHarness(t)
	flipped := bytes.Clone(data)
	flipped[len(data)/2] ^= 1
	for name, bad := range map[string][]byte{
		"nothing": nil, "cut": data[:len(data)-1], "flipped": flipped, "text": []byte("hello"),
	} {
		before := r.node.proposed()
		_, err := r.restore(t.Context(), t, bad, &sentinelv1.RestoreBackupRequest{})
		wantError(t, err, codes.InvalidArgument, sentinelv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT)
		if r.node.proposed() != before {
			t.Errorf("%s: got a proposal, want a refusal before it", name)
		}
	}
	stream, err := r.cluster.RestoreBackup(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	// The response has the cause.
	_ = stream.Send(&sentinelv1.RestoreBackupRequest{Data: make([]byte, maxChunkSize+1)})
	_, err = stream.CloseAndRecv()
	wantError(t, err, codes.InvalidArgument, sentinelv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT)
}

// TestFollowerForwardsRestoreToTheLeader checks that a follower forwards the backup to the leader.
func TestFollowerForwardsRestoreToTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from := newHarness(t)
		from.monitor(t, "a", "10.0.0.1")
		data, _, err := from.backup(t, 0)
		if err != nil {
			t.Fatal(err)
		}
		leader, follower := newHarness(t), newHarness(t)
		follower.node.Set(func(b *fakenode.Behavior) { b.Status.Role = "follower" })
		_, err = follower.restore(t.Context(), t, data, &sentinelv1.RestoreBackupRequest{})
		wantError(t, err, codes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_NO_LEADER)
		follower.node.Set(func(b *fakenode.Behavior) { b.Leader = leader.conn })
		done, err := follower.restore(t.Context(), t, data, &sentinelv1.RestoreBackupRequest{})
		if err != nil || !done.GetChanged() || leader.node.State().MasterCount() != 1 ||
			follower.node.State().MasterCount() != 0 {
			t.Fatalf("got %v, %v; want a change that restores one master on the leader only", done, err)
		}
		_, err = follower.restore(t.Context(), t, data[:40], &sentinelv1.RestoreBackupRequest{})
		wantError(t, err, codes.InvalidArgument, sentinelv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT)
		leader.node.Set(func(b *fakenode.Behavior) { b.ProposeErr = errUnknown })
		_, err = follower.restore(t.Context(), t, data, &sentinelv1.RestoreBackupRequest{Replace: true})
		wantError(t, err, codes.DeadlineExceeded, sentinelv1.ErrorReason_ERROR_REASON_UNKNOWN_OUTCOME)
		// A forwarded request is not forwarded again.
		leader.node.Set(func(b *fakenode.Behavior) { b.Status.Role, b.Leader = "follower", follower.conn })
		_, err = follower.restore(t.Context(), t, data, &sentinelv1.RestoreBackupRequest{})
		wantError(t, err, codes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_NO_LEADER)
	})
}

// TestWatchesAreResetAfterARestore checks that watches of masters restart with the whole state, and
// that watches of events receive no event twice.
func TestWatchesAreResetAfterARestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t)
		r.monitor(t, "a", "10.0.0.1")
		r.monitor(t, "b", "10.0.0.2")
		data, _, err := r.backup(t, 0)
		if err != nil {
			t.Fatal(err)
		}
		seen := r.node.State().Index()
		r.monitor(t, "c", "10.0.0.3")
		masters, events := r.watch(t, &sentinelv1.WatchMastersRequest{}), r.events(t, &sentinelv1.WatchEventsRequest{})
		want(t, masters, "a quorum 2", "b quorum 2", "c quorum 2", "synced")
		want(t, events, "synced")
		done, err := r.restore(t.Context(), t, data, &sentinelv1.RestoreBackupRequest{Replace: true})
		if err != nil {
			t.Fatal(err)
		}
		want(t, masters, "reset", "a quorum 2", "b quorum 2", "synced")
		want(t, events, "reset", "+new-epoch, -monitor c, +restored", "synced")
		r.monitor(t, "d", "10.0.0.4")
		want(t, masters, "d quorum 2")
		want(t, events, "+monitor d")
		// A watcher that was disconnected detects the restore by its cursor.
		want(t, r.watch(t, &sentinelv1.WatchMastersRequest{AfterClusterId: "c1", AfterRevision: seen}), "reset",
			"a quorum 2", "b quorum 2", "d quorum 2", "synced")
		want(t,
			r.events(t, &sentinelv1.WatchEventsRequest{
				Master: "d", After: &sentinelv1.EventCursor{ClusterId: "c1", Index: seen},
			}), "reset", "+monitor d", "synced")
		want(t,
			r.events(t, &sentinelv1.WatchEventsRequest{
				Master: "d", After: &sentinelv1.EventCursor{ClusterId: done.GetClusterId(), Index: done.GetRevision()},
			}),
			"+monitor d", "synced")
	})
}

// A restore waits for fenced instances if it would forget their original settings.
func TestRestoreWaitsForFencedInstances(t *testing.T) {
	for _, c := range []struct {
		name     string
		inBackup bool
		back     bool // The instances are unfenced during the wait.
		refused  bool
	}{
		{"the backup does not have the master", false, false, true},
		{"not in the backup, but unfenced in time", false, true, false},
		{"the restore keeps the original settings", true, false, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newTestNode(t)
				backup := n.State()
				at := &raftlogv1.Address{Host: "10.0.0.1", Port: 6379}
				n.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_Monitor{Monitor: &raftlogv1.Monitor{
					Name: "m", Address: at, Options: []*raftlogv1.OptionValue{{Name: "quorum", Value: "2"}},
				}}})
				if c.inBackup {
					backup = n.State()
				}
				limits := func(f *raftlogv1.Fence) {
					m, _ := n.State().Master("m")
					f.Master, f.Generation = "m", m.Generation
					n.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_Fence{Fence: f}})
				}
				limits(&raftlogv1.Fence{Found: []*raftlogv1.WriteLimits{{Instance: at, ToWrite: 1, MaxLag: 10}}})
				if c.back {
					time.AfterFunc(unfenceTimeout/2, func() {
						limits(&raftlogv1.Fence{PutBack: []*raftlogv1.Address{at}})
					})
				}
				err := awaitUnfencedForRestore(t.Context(), n, n.State(), backup)
				if (err != nil) != c.refused ||
					err != nil && !strings.Contains(err.Error(),
						"10.0.0.1:6379 still has the min-replicas-to-write value set by fencing") {
					t.Errorf("got %v; want it refused: %t", err, c.refused)
				}
			})
		})
	}
}

package applyplan

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/raftsentinel/raftsentinel/config"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func master(name, host string) *sentinelv1.Master {
	return &sentinelv1.Master{
		Name: name, Address: &sentinelv1.Address{Host: host, Port: 6379},
		Options: &sentinelv1.MasterOptions{
			Quorum: new(int32(2)), DownAfterMs: new(int64(30000)), AuthPassSet: true,
			RenameCommand: map[string]string{"role": "ROLLE"},
		},
		Revision: 7,
	}
}

func seeds(t *testing.T, text string) []config.Seed {
	t.Helper()
	open := func(string) (string, error) {
		return text, nil
	}
	w, _, err := config.ParseDesiredState(config.Input{Args: []string{"f"}, Read: open})
	if err != nil {
		t.Fatal(err)
	}
	return w.Seeds
}

// TestApplyPlansARequestForEachDifference checks the request for each kind of difference.
func TestApplyPlansARequestForEachDifference(t *testing.T) {
	for _, c := range []struct {
		name, file string
		other      bool // The password differs.
		action     string
		detail     string
		want       proto.Message
	}{
		{"no difference", "sentinel monitor m 10.0.0.1 6379 2", false, None, "", nil},
		{
			"an option", "sentinel monitor m 10.0.0.1 6379 3", false, set, "quorum 2 -> 3",
			&sentinelv1.UpdateMasterRequest{Name: "m", Options: &sentinelv1.MasterOptions{Quorum: new(int32(3))}},
		},
		{
			"an option back at its default", "sentinel monitor m 10.0.0.1 6379 2\nsentinel failover-cooldown m 10000",
			false, set, "failover-cooldown 0 -> 10000",
			&sentinelv1.UpdateMasterRequest{
				Name: "m", Options: &sentinelv1.MasterOptions{FailoverCooldownMs: new(int64(10000))},
			},
		},
		{"the same password", "sentinel monitor m 10.0.0.1 6379 2\nsentinel auth-pass m sesame", false, None, "", nil},
		{
			"another password", "sentinel monitor m 10.0.0.1 6379 2\nsentinel auth-pass m sesame", true, set,
			"auth-pass differs",
			&sentinelv1.UpdateMasterRequest{Name: "m", Options: &sentinelv1.MasterOptions{AuthPass: new("sesame")}},
		},
		{
			"a renamed command keeps the other renames",
			"sentinel monitor m 10.0.0.1 6379 2\nsentinel rename-command m CONFIG GUESSME", false, set,
			"rename-command config none -> ******",
			&sentinelv1.UpdateMasterRequest{
				Name: "m", ExpectedRevision: 7,
				Options: &sentinelv1.MasterOptions{
					RenameCommand: map[string]string{"role": "ROLLE", "config": "GUESSME"},
				},
			},
		},
		{"a different address is not applied", "sentinel monitor m 10.0.0.9 6379 2", false, differs, "", nil},
		{
			"a new master", "sentinel monitor n 10.0.0.2 6379 2", false, create, "quorum 2",
			&sentinelv1.MonitorMasterRequest{
				Name: "n", Address: &sentinelv1.Address{Host: "10.0.0.2", Port: 6379},
				Options: &sentinelv1.MasterOptions{Quorum: new(int32(2))},
			},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			changes := Apply(seeds(t, c.file), map[string]*sentinelv1.Master{"m": master("m", "10.0.0.1")},
				map[string]bool{"m": c.other})
			if len(changes) != 1 {
				t.Fatalf("got %d changes, want one", len(changes))
			}
			got := changes[0]
			if q, ok := got.Request.(*sentinelv1.UpdateMasterRequest); ok {
				q.UpdateMask = nil
			}
			if got.Action != c.action || got.Detail() != c.detail || (got.Request == nil) != (c.want == nil) ||
				!proto.Equal(got.Request, c.want) {
				t.Errorf("got %s, %q, %v\nwant %s, %q, %v", got.Action, got.Detail(), got.Request, c.action,
					c.detail, c.want)
			}
		})
	}
}

// A restored master keeps its pause, unless the pause has expired.
func TestRestoreKeepsPause(t *testing.T) {
	now := time.Unix(1000, 0)
	for _, c := range []struct {
		name   string
		until  *timestamppb.Timestamp
		reason string
	}{
		{"expired", timestamppb.New(now.Add(-time.Second)), ""},
		{"running", timestamppb.New(now.Add(time.Second)), "the master was already paused before it was added back"},
		{"indefinite", nil, "the master was already paused before it was added back"},
	} {
		m := master("old", "10.0.0.9")
		m.Instances = []*sentinelv1.Instance{
			{Address: m.GetAddress()}, {Address: &sentinelv1.Address{Host: "10.0.0.8", Port: 6379}},
		}
		m.Pause = &sentinelv1.Pause{Until: c.until}
		q, err := Remove(m).Recreate(m, now)
		if err != nil || q.GetPausedReason() != c.reason || len(q.GetReplicas()) != 1 {
			t.Errorf("%s: got %v, %v; want reason %q and one replica", c.name, q, err, c.reason)
		}
	}
}

// An imported master has crash-after disabled, as under Redis Sentinel, unless the file sets it.
func TestImportDisablesCrashAfterByDefault(t *testing.T) {
	from := []Sentinel{
		{
			Addr: "10.0.0.9:26379",
			Masters: map[string]SentinelMaster{
				"m": {Fields: map[string]string{"ip": "10.0.0.1", "port": "6379", "quorum": "2"}},
			},
		},
	}
	const monitor = "sentinel monitor m 10.0.0.1 6379 2\n"
	for file, want := range map[string]int64{monitor: 0, monitor + "sentinel crash-after-milliseconds m 500": 500} {
		changes, _, err := Import(from, seeds(t, file), nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		if o := changes[0].Request.(*sentinelv1.MonitorMasterRequest).GetOptions(); o.CrashAfterMs == nil ||
			o.GetCrashAfterMs() != want {
			t.Errorf("%q: got %v, want crash_after_ms %d", file, o, want)
		}
	}
}

// A file that does not name crash-after changes neither a master with the default nor one that
// predates the option.
func TestApplyKeepsCrashAfterIfTheFileOmitsIt(t *testing.T) {
	for _, ms := range []int64{0, 2000} {
		m := master("m", "10.0.0.1")
		m.Options.CrashAfterMs = &ms
		if c := Apply(seeds(t, "sentinel monitor m 10.0.0.1 6379 2"), map[string]*sentinelv1.Master{"m": m},
			nil)[0]; c.Action != None {
			t.Errorf("%d: got %s %s, want no change", ms, c.Action, c.Detail())
		}
	}
}

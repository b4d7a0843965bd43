package lost

import (
	"context"
	"io"
	"testing"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// TestRecordsFilePrefersTypedFieldsToText checks that the typed fields take precedence, and that
// kept_writes is parsed only if an older server omitted them.
func TestRecordsFilePrefersTypedFieldsToText(t *testing.T) {
	const (
		file = "cache-3-10.0.0.3-6379-4100.resp"
		dir  = "/var/lib/sentineld/lost-writes/"
		// The wording of released versions.
		oldNamed   = "14 commands, 900 bytes, on n2 in " + dir + file
		oldUnknown = oldNamed + "; the database of the first 2 commands is unknown"
	)
	for _, c := range []struct {
		name           string
		failover       *sentinelv1.Failover
		named, unknown bool
	}{
		{"typed", &sentinelv1.Failover{KeptFiles: []string{dir + "other.resp", dir + file}}, true, false},
		{
			"typed, unknown database",
			&sentinelv1.Failover{KeptFiles: []string{dir + file}, KeptDatabaseUnknown: true}, true, true,
		},
		{"typed, longer name", &sentinelv1.Failover{KeptFiles: []string{dir + "my" + file}}, false, false},
		{
			"typed fields override the text",
			&sentinelv1.Failover{KeptFiles: []string{dir + "other.resp"}, KeptWrites: oldUnknown}, false, false,
		},
		{"older server", &sentinelv1.Failover{KeptWrites: oldNamed}, true, false},
		{"older server, unknown database", &sentinelv1.Failover{KeptWrites: oldUnknown}, true, true},
		{"older server, longer name", &sentinelv1.Failover{KeptWrites: oldNamed + ".done"}, false, false},
		{"no saved writes", &sentinelv1.Failover{}, false, false},
	} {
		if named, unknown := recordsFile(c.failover, file); named != c.named || unknown != c.unknown {
			t.Errorf("%s: got named %t, database unknown %t; want %t, %t", c.name, named, unknown, c.named, c.unknown)
		}
	}
}

// fakeCluster implements only CommittedMaster.
type fakeCluster struct {
	Cluster
	master *sentinelv1.Master
}

func (f *fakeCluster) CommittedMaster(context.Context, string) (*sentinelv1.Master, error) {
	return f.master, nil
}

// The copier has no Redis, so the test also shows that it refuses before it connects.
func TestCopyIsRefusedBeforeConnecting(t *testing.T) {
	at := func(host string) *sentinelv1.Address { return &sentinelv1.Address{Host: host, Port: 6379} }
	m := &sentinelv1.Master{Name: "m", Address: at("master"), Instances: []*sentinelv1.Instance{
		{Address: at("master")}, {Address: at("quarantined"), Quarantine: &sentinelv1.Quarantine{}},
	}}
	out := &console.Console{Err: io.Discard, IsTerminal: func(any) bool { return false }}
	for host, want := range map[string]int{"master": exit.Refused, "unknown": exit.Refused, "quarantined": exit.Usage} {
		cp := &Copier{Cluster: &fakeCluster{master: m}, Console: out, KeepQuarantine: true}
		if err := cp.Run(t.Context(), "m", at(host)); exit.Code(err, false, false) != want {
			t.Errorf("%s: got %v; want exit code %d", host, err, want)
		}
	}
}

// fakeHistory lists one failover.
type fakeHistory struct{ failover *sentinelv1.Failover }

func (h fakeHistory) Failovers(
	context.Context, *sentinelv1.ListFailoversRequest, int,
) (*sentinelv1.ListFailoversResponse, error) {
	return &sentinelv1.ListFailoversResponse{Failovers: []*sentinelv1.Failover{h.failover}}, nil
}

func TestReplayRefusesWritesThatTheMasterHas(t *testing.T) {
	const path = "/lost-writes/m-1-a-6379-1.resp"
	for name, c := range map[string]struct {
		onMaster bool
		options  ReplayOptions
		want     int
	}{
		"the writes are lost":  {false, ReplayOptions{Path: path}, exit.OK},
		"the master has them":  {true, ReplayOptions{Path: path}, exit.Refused},
		"the master is named":  {true, ReplayOptions{Path: path, Master: "m"}, exit.Refused},
		"only the missing":     {true, ReplayOptions{Path: path, OnlyMissing: true}, exit.OK},
		"on a different group": {true, ReplayOptions{Path: path, Master: "other"}, exit.OK},
	} {
		f := &sentinelv1.Failover{Master: "m", KeptFiles: []string{path}, KeptWritesOnMaster: c.onMaster}
		p := &Replayer{ReplayOptions: c.options, History: fakeHistory{f}}
		if err := p.checkHistory(t.Context()); exit.Code(err, false, false) != c.want {
			t.Errorf("%s: got %v; want exit code %d", name, err, c.want)
		}
	}
}

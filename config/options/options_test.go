package options

import (
	"maps"
	"slices"
	"testing"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Every option survives a round trip through a message and the log, with its default and with
// another value. MasterOptions has no other fields.
func TestEveryOptionHasItsField(t *testing.T) {
	normal, err := raftfsm.DefaultOptions().Set("quorum", "2")
	if err != nil {
		t.Fatal(err)
	}
	fields := []string{"auth_pass_set", "default_keep_lost_writes"}
	for _, opt := range Table() {
		fields = append(fields, opt.Field)
		other := normal
		for _, v := range []string{"100", "on", "no", "yes", "config hidden", "1000", "manual"} {
			if o, err := other.Set(opt.Name, v); err == nil && !o.Equal(other) {
				other = o
				break
			}
		}
		if got, err := raftfsm.DefaultOptions().With(other.Values()); err != nil || !got.Equal(other) ||
			got.Equal(normal) {
			t.Errorf("%s: got %v, %v; want a value other than the default", opt.Name, opt.Values(&got), err)
		}
		for _, from := range []raftfsm.Options{normal, other} {
			o := &sentinelv1.MasterOptions{}
			if got := Put(o, from, opt.Name); !slices.Equal(got, []string{opt.Field}) {
				t.Errorf("%s: got fields %q, want %q", opt.Name, got, opt.Field)
			}
			if opt.Name == Rename {
				if !maps.Equal(o.GetRenameCommand(), from.RenameCommand) {
					t.Errorf("got %v, want %v", o.GetRenameCommand(), from.RenameCommand)
				}
				continue
			}
			want := opt.Values(&from)[0]
			wantSet := opt.Name != raftfsm.KeepLostWritesOption || want != raftfsm.KeepLostWritesDefault
			if got, set := opt.Value(o); set != wantSet || got != want {
				t.Errorf("%s: got %q, %v; want %q, %v", opt.Name, got, set, want, wantSet)
			}
		}
	}
	all := (*sentinelv1.MasterOptions)(nil).ProtoReflect().Descriptor().Fields()
	for i := range all.Len() {
		if name := string(all.Get(i).Name()); !slices.Contains(fields, name) {
			t.Errorf("no option has the field %s", name)
		}
	}
}

func TestOptionIgnoredByOlderNodeCausesWarning(t *testing.T) {
	sent := &sentinelv1.MasterOptions{AuthPass: new("sesame"), HomeZone: new(""), CrossZoneFailover: new("manual")}
	if got := IgnoredWarnings(sent, &sentinelv1.Master{}); len(got) != 1 {
		t.Errorf("an older node: got %q; want a warning about cross-zone-failover", got)
	}
	if got := IgnoredWarnings(sent, &sentinelv1.Master{Options: sent}); len(got) != 0 {
		t.Errorf("a current node: got %q; want no warning", got)
	}
}

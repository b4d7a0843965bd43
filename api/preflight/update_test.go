package preflight

import (
	"context"
	"io"
	"testing"

	"github.com/raftsentinel/raftsentinel/detector"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
)

// closingInspector rejects the passwords in rejected, and loses the connection with any other.
type closingInspector struct {
	Inspector
	rejected map[string]bool
}

func (c closingInspector) Inspect(_ context.Context, _ raftfsm.Addr, o raftfsm.Options) (Inspection, error) {
	if c.rejected[o.AuthPass.Reveal()] {
		return Inspection{AuthRejected: "WRONGPASS"}, nil
	}
	return Inspection{}, io.EOF
}

func TestCredentialFallbackAfterFailedInspection(t *testing.T) {
	n := fakenode.New[struct{}](t, "sentineld", fakenode.Behavior{})
	m := &raftfsm.Master{Options: raftfsm.Options{
		AuthPass: raftfsm.NewSecret("current"), FormerAuthUser: "default", FormerAuthPass: raftfsm.NewSecret("former"),
	}}
	for name, c := range map[string]struct {
		rejected       map[string]bool
		probes         detector.Observation
		ok, keepFormer bool
	}{
		"no rejection":          {ok: true},
		"current is rejected":   {rejected: map[string]bool{"current": true}, ok: true, keepFormer: true},
		"both are rejected":     {rejected: map[string]bool{"current": true, "former": true}},
		"probes use the former": {probes: detector.Observation{FormerLogin: true}, ok: true, keepFormer: true},
		"probes are rejected":   {probes: detector.Observation{AuthRejected: true}},
	} {
		checker := Checker{
			Inspector: closingInspector{rejected: c.rejected}, State: n.State,
			Observe: func(raftfsm.Addr) detector.Observation { return c.probes },
		}
		set := &raftlogv1.Set{}
		ok := checker.canFallBack(t.Context(), m, set, make([]raftfsm.Instance, 1))
		if ok != c.ok || set.GetKeepFormerLogin() != c.keepFormer {
			t.Errorf("%s: got %t, KeepFormerLogin %t; want %t, %t", name, ok, set.GetKeepFormerLogin(),
				c.ok, c.keepFormer)
		}
	}
}

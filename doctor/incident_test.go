package doctor

import (
	"testing"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestFindingsAreRelatedByCodeAndSubject(t *testing.T) {
	orders, n1 := Subject{Master: "orders"}, Subject{Node: "n1"}
	down := Finding{Code: "master_down", Subject: orders, Instance: raftfsm.Addr{Host: "a", Port: 1}}
	silent := Finding{Code: "node_silent", Subject: n1}
	other := raftfsm.Addr{Host: "b", Port: 1}
	for name, c := range map[string]struct {
		cause, f Finding
		want     Relation
	}{
		"same master":      {down, Finding{Code: "no_promotable", Subject: orders}, Quoted},
		"same instance":    {down, Finding{Code: "failover_stuck", Subject: orders, Instance: down.Instance}, Related},
		"another master":   {down, Finding{Code: "no_promotable", Subject: Subject{Master: "cache"}}, Unrelated},
		"another instance": {down, Finding{Code: "no_promotable", Subject: orders, Instance: other}, Unrelated},
		"another code":     {down, Finding{Code: "held", Subject: orders}, Unrelated},
		"same node":        {silent, Finding{Code: "leader_unanswered", Subject: n1}, Related},
		"another node":     {silent, Finding{Code: "leader_unanswered", Subject: Subject{Node: "n2"}}, Unrelated},
		"strict mode": {
			Finding{Code: "sync_strict_no_member", Subject: orders},
			Finding{Code: "instance_silent", Subject: orders, Instance: other},
			Related,
		},
		"a replica cannot save": {
			Finding{Code: "saving_fails", Subject: orders, Instance: other},
			Finding{Code: "no_promotable", Subject: orders},
			Deferred,
		},
		"a missing module": {
			Finding{Code: "module_missing", Subject: orders},
			Finding{Code: "replica_rejected_commands", Subject: orders, Instance: other},
			Related,
		},
		"another replica is older": {
			Finding{Code: "version_older", Subject: orders, Instance: down.Instance},
			Finding{Code: "sync_replica_unsuitable", Subject: orders, Instance: other},
			Unrelated,
		},
		"quorum": {silent, Finding{Code: "quorum_unheard", Subject: orders}, Related},
	} {
		if got := Relate(c.cause, c.f); got != c.want {
			t.Errorf("%s: got relation %d, want %d", name, got, c.want)
		}
	}
}

func TestIncidentsDoNotNest(t *testing.T) {
	for cause, consequences := range incidents {
		for code := range consequences {
			if incidents[code] != nil {
				t.Errorf("%s is a consequence of %s, and also a cause", code, cause)
			}
		}
	}
}

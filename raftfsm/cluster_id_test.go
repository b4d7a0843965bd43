package raftfsm

import "testing"

func TestClusterIDShowsWhetherTheClusterPredatesClosedDefaults(t *testing.T) {
	for id, want := range map[string]bool{
		"": false, NewClusterID([16]byte{1}): false, "5f1c0e9a7b3d4c2e8f6a1b0c9d8e7f60": true,
	} {
		c := Cluster{ID: id}
		recovered := Cluster{ID: c.RecoveredID([16]byte{2})}
		if c.PredatesClosedDefaults() != want || recovered.PredatesClosedDefaults() != want {
			t.Errorf("%q, recovered as %q: want %t for both", id, recovered.ID, want)
		}
		if recovered.ID == id || len(recovered.ID) != 32 {
			t.Errorf("%q was recovered as %q; want another ID of 32 digits", id, recovered.ID)
		}
	}
}

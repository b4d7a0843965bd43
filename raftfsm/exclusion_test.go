package raftfsm

import "testing"

func TestExclusionOf(t *testing.T) {
	for _, c := range []struct {
		host, master string
		priority     int
		want         Exclusion
	}{
		{"10.0.0.2", "10.0.0.1", 100, NotExcluded},
		{"10.0.0.2", "10.0.0.1", UnknownPriority, NotExcluded},
		{"10.0.0.2", "10.0.0.1", 0, ExcludedByPriority},
		{"0.0.0.0", "10.0.0.1", 100, ExcludedByWildcard},
		{"0.0.0.0", "10.0.0.1", 0, ExcludedByWildcard},
		{"::", "10.0.0.1", UnknownPriority, ExcludedByWildcard},
		{"0.0.0.0", "0.0.0.0", 100, NotExcluded},
		{"127.0.0.1", "10.0.0.1", 100, ExcludedByLoopback},
		{"10.0.0.2", "localhost", 100, ExcludedByLoopback},
		{"127.0.0.1", "localhost", 100, NotExcluded},
	} {
		got := ExclusionOf(Addr{Host: c.host, Port: 6380}, Addr{Host: c.master, Port: 6379}, c.priority)
		if got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
		if is := IsExclusion(string(got)); is != (got != NotExcluded) {
			t.Errorf("IsExclusion(%q) = %t", got, is)
		}
	}
}

package detector

import (
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestSignificantlyMoreRequiresTenPercentAndHundredKeys(t *testing.T) {
	for _, c := range []struct {
		name  string
		data  Dataset
		other raftfsm.KeyCount
		want  bool
	}{
		{"10% and 100 keys", Dataset{Keys: 1100}, raftfsm.KeyCount{Total: 1000}, true},
		{"99 keys", Dataset{Keys: 99}, raftfsm.KeyCount{}, false},
		{"less than 10%", Dataset{Keys: 10_999}, raftfsm.KeyCount{Total: 10_000}, false},
		{"memory size alone", Dataset{Keys: 10, Size: 1 << 30}, raftfsm.KeyCount{Total: 10}, false},
	} {
		if got := c.data.HasSignificantlyMore(c.other); got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}

func TestStartCountsTheExpiredKeysOfAnAOF(t *testing.T) {
	i, err := ParseInfo([]byte("role:master\r\naof_enabled:1\r\naof_base_size:9000\r\n# Stats\r\nexpired_keys:900\r\n" +
		"# Keyspace\r\ndb0:keys=100,expires=10\r\n"))
	if err != nil {
		t.Fatal(err)
	}
	s := new(Observation).WithInfo(i, time.Now()).Start
	if s.HasLessDataThan(Dataset{Keys: 1000, Expiring: 910}) ||
		!s.HasLessDataThan(Dataset{Keys: 1100, Expiring: 1010}) {
		t.Errorf("got %+v, want the 1000 keys that the file had", s.Keys)
	}
}

func TestSizeExcludesLatencyHistograms(t *testing.T) {
	const commands = "\r\n# Commandstats\r\ncmdstat_get:calls=1\r\ncmdstat_config|get:calls=7\r\n"
	for version, want := range map[string]int64{"6.0.16": 1 << 20, "7.0.15": 1<<20 - 2*histogramSize} {
		i, err := ParseInfo(
			[]byte("redis_version:" + version + "\r\nrole:master\r\nused_memory_dataset:1048576" + commands),
		)
		if err != nil || i.Size != want {
			t.Errorf("Redis %s: got %+v, %v; want the size %d", version, i, err, want)
		}
	}
}

func TestAOFHasShrunk(t *testing.T) {
	for name, c := range map[string]struct {
		size, base int64
		want       bool
	}{
		"appended":            {9500, 2000, false},
		"rolled back":         {5000, 2000, true},
		"rewritten":           {3000, 3000, false},
		"from an older base":  {5000, 1000, true},
		"still being written": {0, 0, false},
	} {
		s := Start{
			Before: Dataset{AOFSize: 9000, AOFBaseSize: 2000}, Loaded: Dataset{AOFSize: c.size, AOFBaseSize: c.base},
		}
		if got := s.AOFHasShrunk(); got != c.want {
			t.Errorf("%s: got %t; want %t", name, got, c.want)
		}
	}
}

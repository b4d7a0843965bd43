package detector

import (
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestSignificantlyMore(t *testing.T) {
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
		{
			"keys that may have expired",
			Dataset{Keys: 5000, Expiring: 4950},
			raftfsm.KeyCount{ExpiredPercent: 100},
			false,
		},
		{"keys with a long TTL", Dataset{Keys: 5000, Expiring: 5000}, raftfsm.KeyCount{ExpiredPercent: 1}, true},
		{
			"both have the keys with a TTL",
			Dataset{Keys: 1500, Expiring: 1000},
			raftfsm.KeyCount{Total: 1000, Expiring: 1000, ExpiredPercent: 100},
			true,
		},
	} {
		if got := c.data.HasSignificantlyMore(c.other); got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}

func TestAverageTTLIsTheShortest(t *testing.T) {
	i, err := ParseInfo(
		[]byte(
			"role:master\r\n# Keyspace\r\ndb0:keys=5,expires=2,avg_ttl=9000\r\ndb1:keys=1,expires=0,avg_ttl=0\r\ndb2:keys=1,expires=1,avg_ttl=4000\r\n",
		),
	)
	if err != nil || i.AverageTTL != 4*time.Second {
		t.Errorf("got %+v, %v; want an average TTL of 4 s", i, err)
	}
}

func TestSizeExcludesLatencyHistograms(t *testing.T) {
	const commands = "\r\n# Commandstats\r\ncmdstat_get:calls=1\r\ncmdstat_config|get:calls=7\r\n"
	for version, want := range map[string]int64{"6.0.16": 1 << 20, "7.0.15": 1<<20 - 2*histogramSize} {
		i, err := ParseInfo([]byte("redis_version:" + version + "\r\nrole:master\r\nused_memory_dataset:1048576" + commands))
		if err != nil || i.Size != want {
			t.Errorf("Redis %s: got %+v, %v; want the size %d", version, i, err, want)
		}
	}
}

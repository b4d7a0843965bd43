package render

import (
	"strings"
	"testing"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func TestInstancesTable(t *testing.T) {
	at := func(host string) *sentinelv1.Address { return &sentinelv1.Address{Host: host, Port: 6379} }
	list := []*sentinelv1.InstanceSummary{{
		Master: "mymaster", Address: at("10.0.0.11"), Role: sentinelv1.Role_ROLE_MASTER, State: "ok",
		Keys: new(int64(1204331)), UsedMemoryBytes: new(int64(3 << 29)), MaxMemoryBytes: new(int64(4 << 30)),
		Clients: new(int64(212)), Release: new("Redis 8.0.2"),
	}, {
		Master: "mymaster", Address: at("10.0.0.12"), Role: sentinelv1.Role_ROLE_REPLICA, State: "ok",
		LagBytes: new(int64(0)), Keys: new(int64(0)), UsedMemoryBytes: new(int64(980 << 10)),
		MaxMemoryBytes: new(int64(0)), Clients: new(int64(3)), Release: new("Redis 8.0.2"),
	}, {Master: "mymaster", Address: at("10.0.0.13"), Role: sentinelv1.Role_ROLE_REPLICA, State: "sdown"}}
	check := func(width int, want string) {
		t.Helper()
		table, footer := Instances(list, width)
		var b strings.Builder
		if err := table.Write(&b); err != nil {
			t.Fatal(err)
		}
		if got := "\n" + b.String() + footer; got != want {
			t.Errorf("width %d: got%s\nwant%s", width, got, want)
		}
	}
	check(80, `
MASTER    ADDRESS         ROLE     STATE  LAG  KEYS     MEMORY/MAX  CLIENTS
mymaster  10.0.0.11:6379  master   ok     -    1204331  1.5G/4G     212
mymaster  10.0.0.12:6379  replica  ok     0 B  0        980K/none   3
mymaster  10.0.0.13:6379  replica  sdown  ?    ?        ?           ?
All instances with a current reading run Redis 8.0.2.`)
	check(88, `
MASTER    ADDRESS         ROLE     STATE  LAG  KEYS     MEMORY/MAX  CLIENTS  RELEASE
mymaster  10.0.0.11:6379  master   ok     -    1204331  1.5G/4G     212      Redis 8.0.2
mymaster  10.0.0.12:6379  replica  ok     0 B  0        980K/none   3        Redis 8.0.2
mymaster  10.0.0.13:6379  replica  sdown  ?    ?        ?           ?        ?
`)
	list[0].Zone, list[1].Release, list[1].Maintenance, list[2].Maintenance = "east", new("Valkey 8.1.1"), true, true
	check(80, `
MASTER    ADDRESS         ZONE  ROLE     STATE              LAG  KEYS     MEMORY/MAX  CLIENTS  RELEASE
mymaster  10.0.0.11:6379  east  master   ok                 -    1204331  1.5G/4G     212      Redis 8.0.2
mymaster  10.0.0.12:6379  -     replica  maintenance        0 B  0        980K/none   3        Valkey 8.1.1
mymaster  10.0.0.13:6379  -     replica  sdown,maintenance  ?    ?        ?           ?        ?
`)
}

func TestMemorySize(t *testing.T) {
	for n, want := range map[int64]string{1: "1B", 1023: "1023B", 1<<20 - 1: "1M", 100 << 20: "100M", 1<<63 - 1: "8E"} {
		if got := memorySize(n); got != want {
			t.Errorf("%d: got %s, want %s", n, got, want)
		}
	}
}

package redisconn

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// recommended returns the ACL rules from docs/reference/acl-permissions.md.
func recommended(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile("../../docs/reference/acl-permissions.md")
	if err != nil {
		t.Fatal(err)
	}
	_, line, _ := strings.Cut(string(text), "\nACL SETUSER ")
	line, _, _ = strings.Cut(line, "\n")
	_, rules, _ := strings.Cut(line, "+")
	return "+" + rules
}

// The server itself reports the forbidden commands, and none is executed.
func TestPermissionsAndSettingsAreReadWithoutSideEffects(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	users := map[string]string{ // ACL rules by user
		"all":       "+@all",
		"sentinel":  "+multi +slaveof +ping +exec +subscribe +config|rewrite +role +publish +info +client|setname +client|kill +script|kill",
		"ours":      recommended(t),
		"norewrite": "+@all -config|rewrite",
		"noexec":    "+@all -exec",
		"nomulti":   "+@all -multi",
		"nopromote": "+@all -replicaof -slaveof -client|pause",
		"noconfig":  "+@all -config",
	}
	config := []string{"maxmemory 100mb", "masterauth geheim-42"}
	for _, name := range []string{
		"all", "sentinel", "ours", "norewrite", "noexec", "nomulti", "nopromote", "noconfig",
	} {
		config = append(config, "user "+name+" on >pw ~* &* "+users[name])
	}
	master := realRedis(t, s, launcher.RedisOptions{})
	replica := realRedis(t, s, launcher.RedisOptions{ReplicaOf: master.Addr(), Config: config})
	for _, c := range []struct {
		user       string
		rename     map[string]string
		denied     string
		missing    string
		switchover string
		options    string
		wantErr    bool
	}{
		{user: "all"},
		{user: "ours", options: "config set"},
		{user: "sentinel", switchover: "client list,client pause,client unpause", options: "config get,config set"},
		{user: "norewrite", denied: "config rewrite"},
		{user: "noexec", denied: "exec"},
		{user: "nomulti", denied: "multi", wantErr: true},
		{user: "nopromote", denied: "replicaof", switchover: "client pause"},
		{
			user: "all", rename: map[string]string{"config": "CFG", "exec": "FINISH", "replicaof": "FOLLOW"},
			missing: "exec,config rewrite", options: "config get,config set",
		},
		{user: "all", rename: map[string]string{"replicaof": "FOLLOW", "slaveof": "FOLLOW"}, missing: "replicaof"},
	} {
		tg := target(t, replica.Addr())
		tg.User, tg.Pass, tg.Rename = c.user, raftfsm.NewSecret("pw"), c.rename
		conn := mustDial(t, &Dialer{}, tg, "sentineld-inspect")
		r, err := conn.CheckPermissions(bounded(t))
		if strings.Join(r.Denied, ",") != c.denied || strings.Join(r.Missing, ",") != c.missing ||
			strings.Join(r.Switchover, ",") != c.switchover || strings.Join(r.Options, ",") != c.options ||
			(err != nil) != c.wantErr {
			t.Errorf("%s %v: got %+v, %v; want denied %q, missing %q, for a switchover %q, for options %q (error: %t)",
				c.user, c.rename, r, err, c.denied, c.missing, c.switchover, c.options, c.wantErr)
		}
		if _, err := conn.Ping(bounded(t)); err == nil {
			t.Errorf("%s: the connection is still usable although it has queued commands", c.user)
		}
	}
	tg := target(t, replica.Addr())
	conn := mustDial(t, &Dialer{}, tg, "")
	if i := infoOf(t, conn); i.Role != raftfsm.RoleReplica {
		t.Errorf("it was promoted: %v; want %v", i.Role, raftfsm.RoleReplica)
	}
	info, err := conn.DefaultInfo(bounded(t))
	if err != nil {
		t.Fatal(err)
	}
	got, unknown, err := conn.Settings(bounded(t), info)
	if err != nil || unknown != nil {
		t.Fatalf("got %v, %v; want no error", unknown, err)
	}
	for name, want := range map[string]string{
		"maxmemory": "104857600", "maxmemory-policy": "noeviction", "appendonly": "no", "replica-priority": "100",
		"replica-read-only": "yes", "min-replicas-to-write": "0", "requirepass": "", "masterauth": "set",
	} {
		if v, known := got[name]; v != want || !known {
			t.Errorf("%s is %q, want %q", name, v, want)
		}
	}
	if _, known := got["save"]; !known {
		t.Error("save is not reported")
	}

	// Without CONFIG, some settings still come from INFO.
	tg.User, tg.Pass = "noconfig", raftfsm.NewSecret("pw")
	got, unknown, err = mustDial(t, &Dialer{}, tg, "sentineld-inspect").Settings(bounded(t), info)
	var names []string
	for name := range got {
		names = append(names, name)
	}
	slices.Sort(names)
	if err != nil || unknown == nil ||
		strings.Join(names, ",") != "appendonly,maxmemory,maxmemory-policy,repl-backlog-size,replica-read-only" ||
		got["maxmemory"] != "104857600" || got["replica-read-only"] != "yes" {
		t.Errorf(
			"without CONFIG: %v, %v, %v; want the five settings that INFO shows, and why the others are unknown",
			got,
			unknown,
			err,
		)
	}
}

package raftsentinel

import (
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const module = "github.com/raftsentinel/raftsentinel/"

// allowed defines the layers: for each package, the packages of this module that it may import in
// addition to internal/text. DESIGN.md has a diagram.
var allowed = map[string][]string{
	"cmd/sentineld/kubernetes": {
		"api", "cmd/sentineld/daemon", "internal/conf", "internal/podsecret", "proto/sentinel/v1", "raftfsm",
		"raftfsm/node",
	},
	"cmd/sentineld/logging": {"internal/conf"},
	"cmd/sentineld/ports": {
		"api/access", "cmd/sentineld/setup", "internal/certs", "internal/conf", "internal/socket", "proxy", "raftfsm",
	},
	"cmd/sentineld/setup": {"api/notify", "internal/certs", "internal/conf", "proxy", "raftfsm"},
	"cmd/sentineld/standalone": {
		"api/access", "api/client", "api/web", "cmd/sentineld/logging", "cmd/sentineld/ports", "cmd/sentineld/setup",
		"internal/certs", "internal/conf", "internal/dnscache", "internal/redisconn", "internal/version", "proxy",
		"proxy/source", "proto/sentinel/v1", "raftfsm",
	},
	"cmd/sentineld/systemd": {"internal/text"},
	"internal/diskusage":    {"doctor"},
	"internal/inspect": {
		"api/preflight", "api", "api/diagnosis", "detector", "doctor", "failover/executor", "failover/lineage",
		"internal/redisconn", "raftfsm",
	},
	"internal/lostwrites/store": {"internal/atomicfile", "internal/diskusage", "internal/lostwrites"},
	"internal/seeding": {
		"api/preflight", "api", "internal/conf", "internal/inspect", "internal/text", "proto/raftlog/v1", "raftfsm",
		"raftfsm/node",
	},
	"proxy/source": {"api", "api/client", "internal/conf", "proto/sentinel/v1", "proxy", "raftfsm"},

	"proto/sentinel/v1":   {},
	"proto/raftlog/v1":    {},
	"proto/peer/v1":       {"proto/raftlog/v1"},
	"internal/atomicfile": {},
	"internal/podsecret":  {"internal/atomicfile"},
	"internal/text":       {},
	"internal/frozen":     {},
	"internal/release":    {},
	"internal/lostwrites": {},
	"internal/watchdog":   {},
	"internal/dnscache":   {},
	"internal/socket":     {},
	"proxy":               {"internal/socket"},
	"raftfsm":             {"proto/raftlog/v1", "internal/release", "internal/text"},
	"detector":            {"raftfsm", "internal/release"},
	"failover/observed":   {"raftfsm", "detector"},
	"failover/steps":      {"raftfsm"},
	"failover/discard":    {"raftfsm", "detector"},
	"failover/lineage":    {"raftfsm", "detector", "failover/observed", "failover/discard"},
	"failover/candidates": {
		"raftfsm", "detector", "failover/observed", "failover/lineage", "failover/discard", "internal/release",
	},
	"failover/topology": {
		"raftfsm", "detector", "failover/observed", "failover/steps", "failover/lineage", "failover/discard",
	},
	"failover/fence": {
		"raftfsm", "detector", "failover/observed", "failover/steps", "failover/lineage", "failover/topology",
		"failover/discard",
	},
	"failover": {
		"raftfsm", "detector", "failover/observed", "failover/steps", "failover/lineage", "failover/candidates",
		"failover/topology", "failover/fence",
	},
	"doctor": {
		"raftfsm", "detector", "failover", "failover/candidates", "failover/lineage", "failover/observed",
		"internal/text",
	},
	"internal/redisconn": {"raftfsm", "detector", "internal/socket", "internal/text"},
	"detector/probe":     {"raftfsm", "detector", "internal/redisconn", "internal/watchdog", "proto/raftlog/v1"},
	"failover/executor": {
		"raftfsm", "detector", "failover", "failover/observed", "failover/steps", "failover/lineage",
		"failover/candidates", "failover/topology", "failover/fence",
		"internal/redisconn", "internal/watchdog", "proto/raftlog/v1",
	},
	"internal/acl":   {},
	"internal/certs": {"internal/atomicfile"},
	"api/access":     {"internal/acl"},
	"api": {
		"proxy", "raftfsm", "detector", "doctor", "failover", "failover/observed", "failover/candidates",
		"failover/lineage",
		"internal/acl", "api/access", "api/apierror", "api/drain", "api/policy", "api/preflight", "proto/sentinel/v1",
		"proto/raftlog/v1", "internal/options", "internal/text",
	},
	"api/apierror":  {"proto/sentinel/v1"},
	"api/preflight": {"api/apierror", "raftfsm", "detector", "proto/sentinel/v1", "proto/raftlog/v1"},
	"api/drain": {
		"api/apierror", "api/policy", "raftfsm", "detector", "doctor", "failover/candidates", "proto/sentinel/v1",
	},
	"api/policy": {"api/apierror", "raftfsm", "proto/sentinel/v1"},
	"api/diagnosis": {
		"api", "doctor", "raftfsm", "detector", "internal/redisconn", "proto/sentinel/v1", "proto/raftlog/v1",
		"internal/text",
	},
	"api/resp": {
		"api/apierror", "internal/options", "internal/redisargs", "internal/socket", "api", "api/access", "raftfsm",
		"internal/acl", "proto/sentinel/v1",
	},
	"api/notify":          {"api", "raftfsm", "proto/sentinel/v1", "internal/atomicfile", "internal/text"},
	"api/web":             {"api", "api/access", "api/web/dashboard", "raftfsm", "proto/sentinel/v1", "proxy"},
	"api/web/dashboard":   {"api/apierror", "api", "api/access", "internal/options", "proto/sentinel/v1"},
	"api/client":          {"proto/sentinel/v1"},
	"api/client/goredis":  {"api/client"},
	"internal/conf":       {"raftfsm", "internal/acl", "internal/redisargs"},
	"internal/conf/files": {"internal/conf"},
	"internal/redisargs":  {},
	"internal/options":    {"raftfsm", "proto/sentinel/v1"},
	"internal/ctl/plan":   {"internal/conf", "internal/options", "proto/sentinel/v1", "raftfsm"},
	"internal/ctl/roll":   {"internal/release", "proto/sentinel/v1"},
	"internal/ctl/render": {"api/client", "doctor", "raftfsm", "proto/sentinel/v1"},
	"internal/harness":    {},
	"internal/ctl/top":    {"api/client", "internal/ctl/render", "proto/sentinel/v1"},
	"internal/terminal":   {},
	"internal/version":    {},
	"internal/ctl/demo": {
		"api/client", "internal/ctl/render", "internal/harness", "internal/redisconn", "proto/sentinel/v1",
	},
	"cmd/sentineld/daemon": {
		"api", "api/access", "api/diagnosis", "api/notify", "api/resp", "api/web", "cmd/sentineld/logging",
		"cmd/sentineld/ports", "cmd/sentineld/setup", "cmd/sentineld/systemd", "detector", "detector/probe",
		"doctor", "failover/executor", "internal/certs", "internal/conf", "internal/diskusage", "internal/inspect",
		"internal/lostwrites/store", "internal/redisconn", "internal/seeding", "internal/text", "internal/version",
		"proto/peer/v1", "proto/raftlog/v1", "proto/sentinel/v1", "proxy", "proxy/source", "raftfsm",
		"raftfsm/node", "internal/dnscache",
	},
	"cmd/sentinelctl": {"internal/ctl"},
	"cmd/sentineld": {
		"api/client", "cmd/sentineld/daemon", "cmd/sentineld/setup", "cmd/sentineld/standalone", "doctor",
		"cmd/sentineld/systemd", "internal/conf", "internal/conf/files", "internal/terminal", "internal/text",
		"internal/version", "cmd/sentineld/kubernetes",
	},

	"internal/ctl/exit": {"api/client"},
	"internal/ctl/console": {
		"internal/conf", "internal/conf/files", "internal/ctl/exit", "internal/ctl/render", "internal/terminal",
		"proto/sentinel/v1",
	},
	"internal/ctl/poll": {"api/client", "internal/ctl/exit"},
	"internal/ctl/hook": {"internal/ctl/exit"},
	"internal/ctl/session": {
		"api/client", "internal/certs", "internal/ctl/console", "internal/ctl/exit", "internal/ctl/render",
		"proto/sentinel/v1",
	},
	"internal/ctl/operation": {
		"api/client", "internal/ctl/console", "internal/ctl/exit", "internal/ctl/poll", "internal/ctl/render",
		"internal/ctl/session", "proto/sentinel/v1",
	},
	"internal/ctl/redislogin": {
		"api/client", "internal/certs", "internal/ctl/console", "internal/ctl/exit", "internal/ctl/replay",
		"internal/terminal", "proto/sentinel/v1",
	},
	"internal/ctl/quarantine": {
		"api/client", "internal/ctl/console", "internal/ctl/render", "proto/sentinel/v1",
	},
	"internal/ctl/apply": {
		"internal/conf", "internal/conf/files", "internal/ctl/console", "internal/ctl/exit", "internal/ctl/plan",
		"internal/ctl/quarantine", "internal/ctl/redislogin", "internal/ctl/render", "proto/sentinel/v1",
	},
	"internal/ctl/backup": {
		"internal/acl", "internal/atomicfile", "internal/ctl/console", "internal/ctl/exit", "internal/ctl/render",
		"internal/terminal", "proto/sentinel/v1", "raftfsm",
	},
	"internal/ctl/bundle": {
		"internal/ctl/console", "internal/ctl/exit", "internal/ctl/render", "internal/version",
		"proto/sentinel/v1",
	},
	"internal/ctl/drain": {
		"api/client", "internal/ctl/console", "internal/ctl/exit", "internal/ctl/poll", "internal/ctl/render",
		"proto/sentinel/v1",
	},
	"internal/ctl/failback": {
		"internal/ctl/console", "internal/ctl/exit", "internal/ctl/operation", "internal/ctl/poll",
		"proto/sentinel/v1",
	},
	"internal/ctl/drill": {
		"internal/ctl/failback",
		"api/client", "doctor", "internal/ctl/console", "internal/ctl/exit", "internal/ctl/hook",
		"internal/ctl/operation", "internal/ctl/poll", "internal/ctl/redislogin", "internal/ctl/render",
		"internal/ctl/replay", "internal/ctl/roll", "internal/ctl/session", "proto/sentinel/v1",
	},
	"internal/ctl/lost": {
		"api/client", "internal/ctl/console", "internal/ctl/exit", "internal/ctl/quarantine",
		"internal/ctl/redislogin", "internal/ctl/render", "internal/ctl/replay", "internal/lostwrites",
		"internal/terminal", "proto/sentinel/v1", "raftfsm",
	},
	"internal/ctl/pod": {
		"internal/ctl/failback", "detector", "failover/discard", "raftfsm",
		"internal/atomicfile", "internal/ctl/poll", "internal/dnscache", "internal/podsecret", "internal/redisargs",
		"api/client", "internal/ctl/console", "internal/ctl/drain", "internal/ctl/exit", "internal/ctl/operation",
		"internal/ctl/redislogin", "internal/ctl/render", "internal/ctl/session", "proto/sentinel/v1",
	},
	"internal/ctl/rolling": {
		"internal/ctl/failback",
		"api/client", "internal/ctl/console", "internal/ctl/exit", "internal/ctl/hook", "internal/ctl/operation",
		"internal/ctl/poll", "internal/ctl/render", "internal/ctl/roll", "internal/ctl/session",
		"proto/sentinel/v1", "raftfsm",
	},
	"internal/ctl": {
		"api/client", "doctor", "internal/acl", "internal/certs", "internal/conf", "internal/conf/files",
		"internal/podsecret",
		"internal/ctl/apply", "internal/ctl/backup", "internal/ctl/bundle", "internal/ctl/console",
		"internal/ctl/demo", "internal/ctl/drain", "internal/ctl/drill", "internal/ctl/exit", "internal/ctl/hook",
		"internal/ctl/lost", "internal/ctl/operation", "internal/ctl/pod", "internal/ctl/poll",
		"internal/ctl/quarantine", "internal/ctl/redislogin", "internal/ctl/render", "internal/ctl/rolling",
		"internal/ctl/session", "internal/ctl/top", "internal/options", "internal/terminal", "internal/version",
		"proto/sentinel/v1", "raftfsm",
	},
	"internal/ctl/replay": {"internal/lostwrites"},

	"raftfsm/node": {
		"raftfsm", "raftfsm/node/formation", "raftfsm/node/identity", "raftfsm/node/link", "raftfsm/node/sparselog",
		"internal/watchdog",
		"proto/raftlog/v1", "proto/peer/v1",
	},
	"raftfsm/node/formation": {
		"raftfsm", "raftfsm/node/identity", "raftfsm/node/link", "raftfsm/node/sparselog", "proto/raftlog/v1",
		"proto/peer/v1",
	},
	"raftfsm/node/identity":  {"internal/atomicfile"},
	"raftfsm/node/link":      {"raftfsm", "raftfsm/node/sparselog", "proto/peer/v1"},
	"raftfsm/node/sparselog": {"internal/text"},
}

// The pure packages only make decisions, so they must not import anything with side effects.
var (
	pure = []string{
		"raftfsm", "detector", "failover", "failover/observed", "failover/steps", "failover/lineage",
		"failover/candidates", "failover/topology", "failover/fence", "doctor", "api/policy", "internal/acl",
		"internal/conf", "internal/redisargs", "internal/options", "internal/ctl/plan", "internal/ctl/roll",
		"internal/text", "internal/frozen", "internal/release",
	}
	withEffects = []string{
		"context", "crypto/rand", "io/ioutil", "math/rand", "math/rand/v2", "net/http", "os", "os/exec",
		"runtime", "sync",
		"sync/atomic", "syscall", "github.com/hashicorp/raft",
	}
)

func TestImports(t *testing.T) {
	seen := map[string]bool{}
	err := filepath.WalkDir(".", func(p string, d fs.DirEntry, err error) error {
		if p == "bin" { // build output and downloads
			return fs.SkipDir
		}
		if err != nil || d.IsDir() || !strings.HasSuffix(p, ".go") {
			return err
		}
		pkg := filepath.ToSlash(filepath.Dir(p))
		if pkg == "." || strings.HasPrefix(pkg, "test/") {
			return nil
		}
		seen[pkg] = true
		may, known := allowed[pkg]
		if !known {
			t.Errorf("%s: package %s is not in the table of layers", p, pkg)
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), p, nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		test := strings.HasSuffix(p, "_test.go")
		for _, spec := range file.Imports {
			name, err := strconv.Unquote(spec.Path.Value)
			if err != nil {
				return err
			}
			ours, own := strings.CutPrefix(name, module)
			switch {
			case own && test && (strings.HasPrefix(ours, "test/") || ours == pkg):
			case own && (ours == "internal/text" || ours == "internal/frozen"):
				// Both are pure and import nothing from this module.
			case own && !slices.Contains(may, ours) && !test:
				t.Errorf("%s imports %s; %s may import %v of ours", p, ours, pkg, may)
			case !own && !test && slices.Contains(pure, pkg) && slices.Contains(withEffects, name):
				t.Errorf("%s imports %s, which a pure package must not", p, path.Base(name))
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for pkg := range allowed {
		if !seen[pkg] && pkg != "api/client" && pkg != "proto/sentinel/v1" {
			t.Errorf("package %s is in the table of layers and not in the tree", pkg)
		}
	}
}

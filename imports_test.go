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

// folders lists the top-level folders from the top down, as the diagram in DESIGN.md does.
var folders = []string{
	"cmd", "api", "proxy", "doctor", "failover", "detector", "config", "raftfsm", "proto", "internal",
}

// allowed lists, for each package, the packages of this module that it may import in addition to
// internal/text.
var allowed = map[string][]string{
	"cmd/sentinelctl": {"cmd/sentinelctl/ctl"},
	"cmd/sentinelctl/apply": {
		"cmd/sentinelctl/console", "cmd/sentinelctl/exit", "cmd/sentinelctl/applyplan", "cmd/sentinelctl/quarantine",
		"cmd/sentinelctl/redislogin", "cmd/sentinelctl/render", "config", "config/files", "internal/certs",
		"proto/sentinel/v1", "raftfsm",
	},
	"cmd/sentinelctl/backup": {
		"cmd/sentinelctl/console", "cmd/sentinelctl/exit", "cmd/sentinelctl/rdbfile", "cmd/sentinelctl/render",
		"internal/acl", "internal/atomicfile", "internal/terminal", "proto/sentinel/v1", "raftfsm",
	},
	"cmd/sentinelctl/bundle": {
		"cmd/sentinelctl/console", "cmd/sentinelctl/exit", "cmd/sentinelctl/render", "internal/version",
		"proto/sentinel/v1",
	},
	"cmd/sentinelctl/console": {
		"cmd/sentinelctl/exit", "cmd/sentinelctl/render", "config", "config/files", "internal/terminal",
		"proto/sentinel/v1",
	},
	"cmd/sentinelctl/ctl": {
		"api/client", "cmd/sentinelctl/apply", "cmd/sentinelctl/backup", "cmd/sentinelctl/bundle",
		"cmd/sentinelctl/console", "cmd/sentinelctl/data", "cmd/sentinelctl/demo", "cmd/sentinelctl/drain",
		"cmd/sentinelctl/drill", "cmd/sentinelctl/exit", "cmd/sentinelctl/hook", "cmd/sentinelctl/lost",
		"cmd/sentinelctl/operation", "cmd/sentinelctl/pod", "cmd/sentinelctl/poll", "cmd/sentinelctl/quarantine",
		"cmd/sentinelctl/redislogin", "cmd/sentinelctl/render", "cmd/sentinelctl/roll", "cmd/sentinelctl/rotate",
		"cmd/sentinelctl/session", "cmd/sentinelctl/top", "config", "config/files", "config/options", "doctor",
		"internal/acl", "internal/certs", "internal/podsecret", "internal/terminal", "internal/version",
		"api/inventory", "cmd/sentinelctl/provision", "proto/sentinel/v1", "raftfsm",
	},
	"cmd/sentinelctl/data": {
		"api/client", "cmd/sentinelctl/console", "cmd/sentinelctl/exit", "cmd/sentinelctl/poll", "config",
		"cmd/sentinelctl/rdbfile", "cmd/sentinelctl/redislogin", "cmd/sentinelctl/render", "cmd/sentinelctl/session",
		"detector/redisconn", "doctor", "internal/atomicfile", "internal/certs", "internal/release",
		"cmd/sentinelctl/promotion", "proto/sentinel/v1", "raftfsm",
	},
	"cmd/sentinelctl/demo": {
		"api/client", "internal/launcher", "cmd/sentinelctl/render", "detector/redisconn", "proto/sentinel/v1",
	},
	"cmd/sentinelctl/drain": {
		"api/client", "cmd/sentinelctl/console", "cmd/sentinelctl/exit", "cmd/sentinelctl/poll",
		"cmd/sentinelctl/promotion", "cmd/sentinelctl/render", "proto/sentinel/v1",
	},
	"cmd/sentinelctl/drill": {
		"api/client", "cmd/sentinelctl/console", "cmd/sentinelctl/exit", "cmd/sentinelctl/failback",
		"cmd/sentinelctl/hook", "cmd/sentinelctl/operation", "cmd/sentinelctl/poll", "cmd/sentinelctl/promotion",
		"cmd/sentinelctl/redislogin", "cmd/sentinelctl/render", "cmd/sentinelctl/replay", "cmd/sentinelctl/rollplan",
		"cmd/sentinelctl/session", "doctor", "proto/sentinel/v1",
	},
	"cmd/sentinelctl/exit": {"api/client"},
	"cmd/sentinelctl/failback": {
		"cmd/sentinelctl/console", "cmd/sentinelctl/exit", "cmd/sentinelctl/operation", "cmd/sentinelctl/poll",
		"proto/sentinel/v1",
	},
	"internal/launcher":    {},
	"cmd/sentinelctl/hook": {"cmd/sentinelctl/exit", "internal/terminal"},
	"cmd/sentinelctl/lost": {
		"api/client", "cmd/sentinelctl/console", "cmd/sentinelctl/exit", "cmd/sentinelctl/quarantine",
		"cmd/sentinelctl/redislogin", "cmd/sentinelctl/render", "cmd/sentinelctl/replay", "internal/lostwrites",
		"internal/terminal", "proto/sentinel/v1", "raftfsm",
	},
	"cmd/sentinelctl/operation": {
		"api/client", "cmd/sentinelctl/console", "cmd/sentinelctl/exit", "cmd/sentinelctl/poll",
		"cmd/sentinelctl/render", "cmd/sentinelctl/session", "proto/sentinel/v1", "raftfsm",
	},
	"cmd/sentinelctl/applyplan": {"config", "config/options", "proto/sentinel/v1", "raftfsm"},
	"cmd/sentinelctl/pod": {
		"api/client", "cmd/sentinelctl/console", "cmd/sentinelctl/drain", "cmd/sentinelctl/exit",
		"cmd/sentinelctl/failback", "cmd/sentinelctl/operation", "cmd/sentinelctl/poll", "cmd/sentinelctl/rdbfile",
		"cmd/sentinelctl/redislogin", "cmd/sentinelctl/render", "cmd/sentinelctl/session", "config/options",
		"detector", "failover/discard", "internal/atomicfile", "internal/dnscache", "internal/podsecret",
		"internal/redisargs", "proto/sentinel/v1", "raftfsm",
	},
	"cmd/sentinelctl/poll":      {"api/client", "cmd/sentinelctl/exit"},
	"cmd/sentinelctl/promotion": {"proto/sentinel/v1", "raftfsm"},
	"cmd/sentinelctl/provision": {
		"cmd/sentinelctl/console", "cmd/sentinelctl/exit", "cmd/sentinelctl/render", "config", "config/files",
		"internal/acl", "internal/atomicfile", "internal/certs", "raftfsm", "raftfsm/node/identity",
	},
	"cmd/sentinelctl/quarantine": {
		"api/client", "cmd/sentinelctl/console", "cmd/sentinelctl/render", "proto/sentinel/v1",
	},
	"cmd/sentinelctl/rdbfile": {"internal/release"},
	"cmd/sentinelctl/redislogin": {
		"api/client", "cmd/sentinelctl/console", "cmd/sentinelctl/exit", "cmd/sentinelctl/replay", "internal/certs",
		"internal/terminal", "proto/sentinel/v1",
	},
	"cmd/sentinelctl/render":   {"api/client", "api/inventory", "doctor/incident", "proto/sentinel/v1", "raftfsm"},
	"cmd/sentinelctl/replay":   {"internal/lostwrites"},
	"cmd/sentinelctl/rollplan": {"cmd/sentinelctl/promotion", "internal/release", "proto/sentinel/v1"},
	"cmd/sentinelctl/roll": {
		"api/client", "cmd/sentinelctl/console", "cmd/sentinelctl/exit", "cmd/sentinelctl/failback",
		"cmd/sentinelctl/hook", "cmd/sentinelctl/operation", "cmd/sentinelctl/poll", "cmd/sentinelctl/render",
		"cmd/sentinelctl/rollplan", "cmd/sentinelctl/session", "proto/sentinel/v1", "raftfsm",
	},
	"cmd/sentinelctl/rotate": {
		"api/client", "cmd/sentinelctl/console", "cmd/sentinelctl/exit", "cmd/sentinelctl/poll",
		"cmd/sentinelctl/redislogin", "cmd/sentinelctl/replay", "cmd/sentinelctl/session", "doctor",
		"internal/redisacl", "internal/release", "internal/terminal", "proto/sentinel/v1", "raftfsm",
	},
	"cmd/sentinelctl/session": {
		"api/client", "cmd/sentinelctl/console", "cmd/sentinelctl/exit", "cmd/sentinelctl/render", "internal/certs",
		"api/inventory", "proto/sentinel/v1",
	},
	"cmd/sentinelctl/top": {"api/client", "cmd/sentinelctl/render", "doctor/incident", "proto/sentinel/v1"},

	"cmd/sentineld": {
		"api/client", "cmd/sentineld/daemon", "cmd/sentineld/kubernetes", "cmd/sentineld/setup",
		"cmd/sentineld/standalone", "cmd/sentineld/systemd", "config", "config/files", "doctor", "internal/terminal",
		"internal/text", "internal/version",
	},
	"cmd/sentineld/daemon": {
		"api", "api/access", "api/diagnosis", "api/notify", "api/resp", "api/web", "cmd/sentineld/diskusage",
		"cmd/sentineld/inspect", "cmd/sentineld/logging", "cmd/sentineld/loststore", "cmd/sentineld/ports",
		"cmd/sentineld/proxysource", "cmd/sentineld/seeding", "cmd/sentineld/setup", "cmd/sentineld/systemd",
		"config", "detector", "detector/probe", "detector/redisconn", "doctor", "failover/executor",
		"failover/procedure", "failover/users/replicator", "internal/certs", "internal/dnscache", "internal/text",
		"internal/version", "proto/peer/v1", "proto/raftlog/v1", "proto/sentinel/v1", "proxy", "raftfsm",
		"raftfsm/node",
	},
	"cmd/sentineld/diskusage": {"doctor"},
	"cmd/sentineld/inspect": {
		"api", "api/diagnosis", "api/preflight", "detector", "detector/redisconn", "doctor", "failover/lineage",
		"failover/procedure", "internal/release", "raftfsm",
	},
	"cmd/sentineld/kubernetes": {
		"api", "cmd/sentineld/daemon", "config", "internal/podsecret", "proto/sentinel/v1", "raftfsm", "raftfsm/node",
	},
	"cmd/sentineld/logging":   {"config"},
	"cmd/sentineld/loststore": {"cmd/sentineld/diskusage", "internal/atomicfile", "internal/lostwrites"},
	"cmd/sentineld/ports": {
		"api/access", "cmd/sentineld/setup", "config", "internal/certs", "internal/socket", "proxy", "raftfsm",
	},
	"cmd/sentineld/proxysource": {
		"api", "api/client", "config", "proto/sentinel/v1", "proxy", "raftfsm", "raftfsm/node",
	},
	"cmd/sentineld/seeding": {
		"api", "api/preflight", "cmd/sentineld/inspect", "config", "doctor", "internal/atomicfile", "internal/text",
		"proto/raftlog/v1", "raftfsm", "raftfsm/node",
	},
	"cmd/sentineld/setup": {"api/notify", "config", "internal/certs", "proxy", "raftfsm"},
	"cmd/sentineld/standalone": {
		"api/access", "api/client", "api/web", "cmd/sentineld/logging", "cmd/sentineld/ports",
		"cmd/sentineld/proxysource", "cmd/sentineld/setup", "config", "detector/redisconn", "internal/certs",
		"internal/dnscache", "internal/version", "proto/sentinel/v1", "proxy", "raftfsm",
	},
	"cmd/sentineld/systemd": {"internal/text"},

	"api": {
		"api/access", "api/apierror", "api/change", "api/drain", "api/maintenance", "api/message", "api/policy",
		"api/preflight", "api/request", "api/status", "api/zones", "config/options", "detector", "doctor", "failover",
		"failover/candidates", "failover/lineage", "failover/observed", "internal/acl", "proto/raftlog/v1",
		"api/inventory", "proto/sentinel/v1", "proxy", "raftfsm",
	},
	"api/access":         {"internal/acl"},
	"api/apierror":       {"proto/sentinel/v1"},
	"api/change":         {"api/apierror", "proto/raftlog/v1", "proto/sentinel/v1", "raftfsm"},
	"api/client":         {"proto/sentinel/v1"},
	"api/client/goredis": {"api/client"},
	"api/diagnosis": {
		"api", "api/message", "api/status", "detector", "detector/redisconn", "doctor", "failover/users",
		"proto/raftlog/v1", "proto/sentinel/v1", "raftfsm",
	},
	"api/drain": {
		"api/apierror", "api/change", "api/maintenance", "api/message", "api/policy", "api/request", "api/zones",
		"api/hostmatch", "detector", "doctor", "failover/candidates", "proto/raftlog/v1", "proto/sentinel/v1",
		"raftfsm",
	},
	"api/hostmatch": {"api/apierror", "raftfsm"},
	"api/inventory": {"api/apierror", "api/hostmatch", "detector", "internal/release", "proto/sentinel/v1"},
	"api/maintenance": {
		"api/apierror", "api/change", "api/policy", "api/request", "failover/candidates", "proto/raftlog/v1",
		"proto/sentinel/v1", "raftfsm",
	},
	"api/message": {"failover", "proto/sentinel/v1", "raftfsm"},
	"api/notify": {
		"api", "internal/atomicfile", "internal/text", "proto/sentinel/v1", "raftfsm",
	},
	"api/policy": {"api/apierror", "proto/sentinel/v1", "raftfsm"},
	"api/preflight": {
		"api/apierror", "detector", "doctor", "failover/users", "internal/redisacl", "proto/raftlog/v1",
		"proto/sentinel/v1", "raftfsm",
	},
	"api/request": {"api/apierror", "api/preflight", "proto/sentinel/v1", "raftfsm"},
	"api/resp": {
		"api", "api/access", "api/apierror", "api/change", "config/options", "internal/acl", "internal/redisargs",
		"internal/socket", "proto/sentinel/v1", "raftfsm",
	},
	"api/status": {
		"api/message", "detector", "doctor", "doctor/incident", "failover", "proto/sentinel/v1", "raftfsm",
	},
	"api/web": {
		"api", "api/access", "api/web/dashboard", "proto/sentinel/v1", "proxy", "raftfsm",
	},
	"api/web/dashboard": {
		"api",
		"api/access",
		"api/apierror",
		"config/options",
		"doctor/incident",
		"proto/sentinel/v1",
	},
	"api/zones": {
		"api/apierror", "api/change", "api/message", "failover", "proto/raftlog/v1", "proto/sentinel/v1", "raftfsm",
	},

	"proxy": {"internal/socket"},

	"doctor/incident": {"doctor", "proto/sentinel/v1", "raftfsm"},
	"doctor": {
		"detector", "failover", "failover/candidates", "failover/lineage", "failover/observed", "failover/users",
		"internal/redisacl", "internal/release", "internal/text", "raftfsm",
	},

	"failover": {
		"detector", "failover/candidates", "failover/fence", "failover/lineage", "failover/observed",
		"failover/steps", "failover/topology", "raftfsm",
	},
	"failover/candidates": {
		"detector", "failover/discard", "failover/lineage", "failover/observed", "internal/release", "raftfsm",
	},
	"failover/discard": {"detector", "raftfsm"},
	"failover/executor": {
		"detector", "detector/redisconn", "failover", "failover/fence", "failover/observed", "failover/procedure",
		"failover/steps", "failover/topology", "internal/watchdog", "proto/raftlog/v1", "raftfsm",
	},
	"failover/procedure": {
		"detector", "detector/redisconn", "failover", "failover/candidates", "failover/fence", "failover/lineage",
		"failover/observed", "failover/steps", "failover/topology", "proto/raftlog/v1", "raftfsm",
	},
	"failover/fence": {
		"detector", "failover/discard", "failover/lineage", "failover/observed", "failover/steps",
		"failover/topology", "raftfsm",
	},
	"failover/lineage":  {"detector", "failover/discard", "failover/observed", "raftfsm"},
	"failover/observed": {"detector", "raftfsm"},
	"failover/steps":    {"raftfsm"},
	"failover/topology": {
		"detector", "failover/discard", "failover/lineage", "failover/observed", "failover/steps", "raftfsm",
	},
	"failover/users": {"internal/redisacl", "internal/release", "proto/raftlog/v1", "raftfsm"},
	"failover/users/replicator": {
		"detector", "detector/redisconn", "failover/users", "failover/users/round", "proto/raftlog/v1", "raftfsm",
	},
	"failover/users/round": {
		"detector", "detector/redisconn", "failover/lineage", "failover/observed", "failover/users",
		"internal/redisacl", "proto/raftlog/v1", "raftfsm",
	},

	"detector": {"internal/redisacl", "internal/release", "raftfsm"},
	"detector/probe": {
		"detector", "detector/redisconn", "internal/watchdog", "proto/raftlog/v1", "raftfsm",
	},
	"detector/redisconn": {
		"detector", "internal/redisacl", "internal/release", "internal/socket", "internal/text", "raftfsm",
	},

	"config":         {"internal/acl", "internal/redisargs", "raftfsm"},
	"config/files":   {"config"},
	"config/options": {"proto/sentinel/v1", "raftfsm"},

	"raftfsm": {
		"internal/redisacl", "internal/release", "internal/text", "proto/raftlog/v1",
	},
	"raftfsm/node": {
		"internal/atomicfile", "internal/watchdog", "proto/peer/v1", "proto/raftlog/v1", "raftfsm",
		"raftfsm/node/agreement", "raftfsm/node/checksum", "raftfsm/node/formation", "raftfsm/node/identity",
		"raftfsm/node/link", "raftfsm/node/sparselog",
	},
	"raftfsm/node/agreement": {},
	"raftfsm/node/checksum":  {"internal/atomicfile"},
	"raftfsm/node/formation": {
		"proto/peer/v1", "proto/raftlog/v1", "raftfsm", "raftfsm/node/identity", "raftfsm/node/link",
		"raftfsm/node/sparselog",
	},
	"raftfsm/node/identity":  {"internal/atomicfile"},
	"raftfsm/node/link":      {"proto/peer/v1", "raftfsm", "raftfsm/node/sparselog"},
	"raftfsm/node/sparselog": {"internal/text"},

	"proto/peer/v1":     {"proto/raftlog/v1"},
	"proto/raftlog/v1":  {},
	"proto/sentinel/v1": {},

	"internal/acl":        {},
	"internal/atomicfile": {},
	"internal/backoff":    {},
	"internal/certs":      {"internal/atomicfile"},
	"internal/dnscache":   {},
	"internal/frozen":     {},
	"internal/lostwrites": {},
	"internal/podsecret":  {"internal/atomicfile"},
	"internal/redisacl":   {},
	"internal/redisargs":  {},
	"internal/release":    {},
	"internal/socket":     {},
	"internal/terminal":   {},
	"internal/text":       {},
	"internal/version":    {},
	"internal/watchdog":   {},
}

// The pure packages only make decisions, so they must not import anything with side effects.
var (
	pure = []string{
		"raftfsm", "detector", "failover", "failover/observed", "failover/steps", "failover/lineage",
		"failover/candidates", "failover/topology", "failover/fence", "doctor", "api/policy", "internal/acl",
		"config", "internal/redisargs", "config/options", "cmd/sentinelctl/applyplan", "cmd/sentinelctl/rollplan",
		"internal/text", "internal/frozen", "internal/release", "internal/redisacl", "failover/users",
		"raftfsm/node/agreement", "cmd/sentinelctl/promotion", "doctor/incident",
	}
	withEffects = []string{
		"context", "crypto/rand", "io/ioutil", "math/rand", "math/rand/v2", "net/http", "os", "os/exec",
		"runtime", "sync",
		"sync/atomic", "syscall", "github.com/hashicorp/raft",
	}
)

func TestFoldersImportOnlyDownwards(t *testing.T) {
	level := func(pkg string) int {
		folder, _, _ := strings.Cut(pkg, "/")
		if !slices.Contains(folders, folder) {
			t.Fatalf("the folder of %s is not in the hierarchy", pkg)
		}
		return slices.Index(folders, folder)
	}
	for pkg, imports := range allowed {
		for _, imported := range imports {
			if level(imported) < level(pkg) {
				t.Errorf("%s may import %s, which is in a higher folder", pkg, imported)
			}
		}
	}
}

func TestPackagesImportOnlyWhatIsAllowed(t *testing.T) {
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
			case own && slices.Contains([]string{"internal/text", "internal/frozen", "internal/backoff"}, ours):
				// These import nothing from this module.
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

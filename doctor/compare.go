package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Comparison describes how the replicas of a group differ from its master. It contains no passwords
// or password hashes.
type Comparison struct {
	Differences []Difference
	// Steps are the commands that remove the differences, in the order in which to run them.
	Steps []Step
	// Notes explain what was not compared, and which differences no command can fix.
	Notes []string
}

// Difference is a property of an instance, with its actual and its expected value.
type Difference struct {
	Instance         raftfsm.Addr
	Name, Has, Wants string
}

// Step is a shell command. Risk describes what the command may delete, disconnect or leave
// unprotected, and is empty if the command is safe.
type Step struct {
	Instance      raftfsm.Addr
	Command, Risk string
}

// comparer builds a Comparison. Its cli field is the redis-cli invocation that begins each command.
type comparer struct {
	Comparison
	group  Group
	master Instance
	cli    string
	// changedUsersOn lists the instances on which a step changes an ACL user.
	changedUsersOn []raftfsm.Addr
}

// Compare compares the version, modules, settings, credentials and ACL users of each replica with
// the master's, and suggests commands, the safe ones first. It runs no commands, and skips
// quarantined instances. cli is the shell command with which the user runs redis-cli.
func Compare(g Group, cli string) Comparison {
	c := &comparer{group: g, master: g.master(), cli: cli}
	var inspected []Instance
	for _, in := range g.Instances {
		if g.Master.Quarantined(in.Addr) {
			c.addNote(
				"%s is quarantined and is not compared, because a change of its settings or a restart could delete its data",
				in.Addr,
			)
			continue
		}
		if !in.inspected() {
			c.addDifference(in, "answer",
				"none: "+cmp.Or(in.ConnectError, in.AuthError, map[bool]string{true: "it is a Sentinel"}[in.Sentinel],
					"the time limit was reached"), "")
			continue
		}
		inspected = append(inspected, in)
		if in.SettingsUnknown != "" {
			c.addNote("most settings of %s are not compared, because sentineld's user needs +config|get: %s", in.Addr,
				in.SettingsUnknown)
		}
		if in.Setup.Users == nil {
			c.addNote("the ACL users of %s are not compared, because sentineld's user needs +acl|list: %s", in.Addr,
				cmp.Or(in.Setup.UsersUnknown, "INFO is denied"))
		}
		if _, damaged := g.intendedSaveRules(in); damaged {
			c.addNote("an include line has probably damaged the save rules of %s, so do not copy them; "+
				"sentinelctl doctor shows the fix", in.Addr)
		}
		if roles := in.Setup.Roles; len(roles) > 0 {
			c.addNote("the ACL roles of %s are not compared, because roles are not supported: %s", in.Addr,
				raftfsm.JoinUserNames(roles))
		}
	}
	if !c.master.inspected() {
		c.addNote("nothing is compared, because the master %s could not be read", g.Master.Address)
		return c.Comparison
	}
	// These steps must come before any step that changes a password.
	c.compareReplicationCredentials(inspected)
	for _, in := range inspected {
		if in.Addr != c.master.Addr {
			c.compareVersionAndModules(in)
			c.compareSettings(in)
			c.compareUsers(in)
		}
	}
	risky := func(s Step) int { return min(len(s.Risk), 1) }
	slices.SortStableFunc(c.Steps, func(a, b Step) int { return risky(a) - risky(b) })
	for _, in := range inspected {
		c.addPersistSteps(in)
	}
	return c.Comparison
}

func (c *comparer) addDifference(in Instance, name, has, wants string) {
	c.Differences = append(c.Differences, Difference{in.Addr, name, has, wants})
}

func (c *comparer) addNote(format string, args ...any) {
	c.Notes = append(c.Notes, fmt.Sprintf(format, args...))
}

// commandName returns the name of a command on the instances, which rename-command may have
// changed.
func (c *comparer) commandName(command string) string {
	return cmp.Or(c.group.Master.Options.RenameCommand[strings.ToLower(command)], command)
}

// cliCommand returns the shell command that runs redis-cli against an instance. It omits --askpass,
// which would read the next pasted line as the password.
func (c *comparer) cliCommand(in Instance, words ...string) string {
	where := redisCLI(nil, in.Addr)[1:]
	if !in.CertificateExpiry.IsZero() {
		where = append(where, "--tls")
	}
	return c.cli + " " + shellJoin(append(where, words...)...)
}

// addStep adds a step that runs a Redis command on an instance.
func (c *comparer) addStep(in Instance, risk, command string, args ...string) {
	c.Steps = append(c.Steps,
		Step{in.Addr, c.cliCommand(in, append([]string{c.commandName(command)}, args...)...), risk})
}

// addPipedStep adds a step that copies a secret to an instance inside the user's shell, so that the
// secret is never shown. The step is a pipeline: it runs the shell command source, selects the
// output lines that have the prefix from, replaces that prefix with the text to, and sends the
// resulting Redis command to the instance. If source fails, no line matches and nothing is set.
func (c *comparer) addPipedStep(source string, in Instance, risk, from, to string) {
	escape := strings.NewReplacer(`\`, `\\`, "/", `\/`, "&", `\&`).Replace
	script := "s/^" + strings.ReplaceAll(from, ".", `\.`) + "/" + escape(to) + "/p"
	c.Steps = append(c.Steps, Step{in.Addr, source + " | sed -n " + shellJoin(script) + " | " + c.cliCommand(in), risk})
}

// addPersistSteps adds the ACL SAVE and CONFIG REWRITE steps that make the changes to an instance
// survive a restart. If the instance has no configuration file, or config-rewrite is no, it adds a
// note instead of CONFIG REWRITE.
func (c *comparer) addPersistSteps(in Instance) {
	if slices.Contains(c.changedUsersOn, in.Addr) && in.Setup.Settings["aclfile"] != "" {
		c.addStep(in, "", "ACL", "SAVE")
	}
	switch {
	case !slices.ContainsFunc(c.Steps, func(s Step) bool { return s.Instance == in.Addr }):
	case in.Setup.File && !c.group.Master.Options.ConfigRewrite:
		c.addNote("config-rewrite is no, so also make the changes to %s in its configuration file", in.Addr)
	case in.Setup.File:
		c.addStep(in, "", "CONFIG", "REWRITE")
	default:
		c.addNote(
			"%s has no configuration file: the changes are lost when it restarts, unless you also change its command line",
			in.Addr,
		)
	}
}

// compareVersionAndModules records differences from the master's version and modules, without steps
// to fix them. It does nothing if either version is unknown.
func (c *comparer) compareVersionAndModules(in Instance) {
	if in.Version == "" || c.master.Version == "" { // INFO was denied.
		return
	}
	if has, wants := in.release().String(), c.master.release().String(); has != wants {
		c.addDifference(in, "version", has, wants)
	}
	if has, wants := strings.Join(in.Setup.Modules, ", "), strings.Join(c.master.Setup.Modules, ", "); has != wants {
		c.addDifference(in, "modules", has, wants)
	}
}

// comparedSettings lists the settings to compare, in the order in which they are set. The risk of
// an entry applies if its when function returns true. An entry without a when function needs a
// restart, so no command is suggested.
var comparedSettings = []struct {
	name string
	when func(has, wants string) bool
	risk string
}{
	{"maxmemory", never, ""}, // see memoryRisk
	{"maxmemory-policy", never, ""},
	{"replica-ignore-maxmemory", becomes("no"), "the replica may evict keys that the master still has"},
	{"appendfsync", func(has, wants string) bool {
		return has == "always" || wants == "no"
	}, "a power failure loses more writes"},
	{"appendonly", becomes("no"), "the instance stops writing its AOF"},
	{"save", becomes(""), "the instance stops saving RDB files"},
	{
		"stop-writes-on-bgsave-error", becomes("no"),
		"as a master, the instance accepts writes even if it cannot save them",
	},
	{"maxclients", lowersLimit, "the instance rejects clients above the new limit"},
	{"maxmemory-clients", lowersLimit, riskDisconnect},
	{"client-output-buffer-limit", lowersLimit, riskDisconnect},
	{"client-query-buffer-limit", lowersLimit, riskDisconnect},
	{"proto-max-bulk-len", lowersLimit, "the instance rejects values above the new limit"},
	{"repl-backlog-size", lowersLimit, "shorter replication outages cause a full resync"},
	{"repl-backlog-ttl", never, ""},
	{"repl-timeout", lowersLimit, "a slow replication link or full resync times out sooner"},
	{"timeout", lowersLimit, "the instance disconnects idle clients"},
	{"tcp-keepalive", never, ""},
	{"lua-time-limit", never, ""},
	{"notify-keyspace-events", func(has, _ string) bool { return has != "" }, "subscribers may miss keyspace events"},
	{
		"replica-read-only", always,
		"with yes, client writes are rejected; with no, they are accepted but lost at the next full resync",
	},
	{"protected-mode", always, "if no password is set, yes rejects remote clients, and no allows access from any host"},
	{"databases", nil, ""},
	{"tls-replication", nil, ""},
	{"tls-auth-clients", nil, ""},
}

const riskDisconnect = "the instance disconnects clients that exceed the new limit"

// ComparedSettingNames returns the names of the settings that [Compare] needs in an instance's
// Setup.
func ComparedSettingNames() []string {
	names := []string{"aclfile"}
	for _, s := range comparedSettings {
		names = append(names, s.name)
	}
	return names
}

func never(_, _ string) bool  { return false }
func always(_, _ string) bool { return true }

// becomes returns a predicate that is true if a setting changes to the given value.
func becomes(value string) func(_, _ string) bool {
	return func(_, wants string) bool { return wants == value }
}

// lowersLimit reports whether changing a setting from has to wants may lower any of the limits in
// its value. 0 means no limit.
func lowersLimit(has, wants string) bool {
	return !slices.EqualFunc(strings.Fields(has), strings.Fields(wants), func(a, b string) bool {
		return a == b || b == "0" || intOrZero(a) != 0 && intOrZero(b) > intOrZero(a)
	})
}

// normalizedSettings returns the settings of an instance in a form that is comparable across
// versions. It includes the settings that INFO reports, which are known even if CONFIG GET is
// denied.
func normalizedSettings(in Instance) map[string]string {
	all := map[string]string{}
	maps.Copy(all, in.Settings)
	maps.Copy(all, in.Setup.Settings)
	if flags, known := all["notify-keyspace-events"]; known {
		all["notify-keyspace-events"] = string(slices.Sorted(slices.Values([]byte(flags))))
	}
	return all
}

// compareSettings records each of comparedSettings in which a replica differs from the master, with
// the step or the note that fixes it. It skips settings that are unknown on either instance.
func (c *comparer) compareSettings(in Instance) {
	own, masters := normalizedSettings(in), normalizedSettings(c.master)
	_, saveDamaged := c.group.intendedSaveRules(c.master)
	for _, s := range comparedSettings {
		has, known := own[s.name]
		wants, knownToo := masters[s.name]
		if !known || !knownToo || has == wants {
			continue
		}
		c.addDifference(in, s.name, has, wants)
		switch {
		case s.name == "save" && saveDamaged: // Compare has added a note.
		case s.when == nil:
			c.addNote("change %s in the configuration file of %s; it takes effect after a restart", s.name, in.Addr)
		case s.when(has, wants):
			c.addStep(in, s.risk, "CONFIG", "SET", s.name, wants)
		default:
			risk := memoryRisk(in, s.name, wants, intOrZero(own["maxmemory"]))
			if risk == "" {
				own[s.name] = wants // Later steps see the new value.
			}
			c.addStep(in, risk, "CONFIG", "SET", s.name, wants)
		}
	}
}

// memoryRisk describes the risk of changing maxmemory or maxmemory-policy to wants, on an instance
// whose maxmemory is limit. It returns "" if the change is safe. A limit counts as reached at 90%,
// to allow for writes until the command is run.
func memoryRisk(in Instance, name, wants string, limit int64) string {
	used, host := in.InfoValues["used_memory"], in.InfoValues["total_system_memory"]
	reached := func(limit int64) bool { return limit != 0 && limit-limit/10 < used }
	switch to := intOrZero(wants); {
	case name == "maxmemory" && reached(to) && (limit == 0 || to < limit):
		return "the instance already uses " + text.Bytes(used) +
			", so it will evict keys or reject writes, now or when it is promoted"
	case name == "maxmemory" && to == 0:
		return "the instance no longer has a memory limit"
	case name == "maxmemory" && host != 0 && to > host && limit != 0:
		return "the host has only " + text.Bytes(host) + " of memory"
	case name == "maxmemory-policy" && wants != "noeviction" && reached(limit):
		return "the instance has reached maxmemory, so it will evict keys, now or when it is promoted"
	}
	return ""
}

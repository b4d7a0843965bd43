package applyplan

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// maxReason is the maximum length of a pause reason, in bytes.
const maxReason = 512

// Sentinel is the state that one Redis Sentinel reported.
type Sentinel struct {
	Addr    string
	Masters map[string]SentinelMaster
}

// SentinelMaster holds the fields of SENTINEL MASTER and of each entry of SENTINEL REPLICAS.
type SentinelMaster struct {
	Fields   map[string]string
	Replicas []map[string]string
}

// replicas returns the sorted HOST:PORT addresses of the replicas.
func (m SentinelMaster) replicas() []string {
	var out []string
	for _, r := range m.Replicas {
		out = append(out, hostPort(r))
	}
	slices.Sort(out)
	return out
}

// hostPort formats the ip and port fields of a Sentinel reply as HOST:PORT.
func hostPort(fields map[string]string) string {
	if strings.Contains(fields["ip"], ":") {
		return "[" + fields["ip"] + "]:" + fields["port"]
	}
	return fields["ip"] + ":" + fields["port"]
}

// Disagreement is a property of a master for which the sources of an import report different
// values.
type Disagreement struct {
	Master string `json:"master"`
	What   string `json:"what"`
	// Says lists the value from each source.
	Says []Statement `json:"says"`
	// Taken is the imported value, or "" if none is imported.
	Taken string `json:"taken"`
	// sources names the sources that disagree. "" means the Sentinels.
	sources string
}

// Statement is the value that one source reports.
type Statement struct {
	Sentinel string `json:"sentinel"`
	Value    string `json:"value"`
}

// String returns one sentence with the value that each source reports and the value that is
// imported. It does not include the master's name.
func (d Disagreement) String() string {
	var says []string
	for _, s := range d.Says {
		says = append(says, s.Sentinel+" reports "+orNone(s.Value))
	}
	return fmt.Sprintf("%s disagree on %s: %s; imported value: %s", cmp.Or(d.sources, "the Sentinels"), d.What,
		strings.Join(says, ", "), orNone(d.Taken))
}

// Import compares the masters of Redis Sentinels with those in the cluster, and returns one change
// per master, sorted by name. file adds or overrides options, and passwords is as for [Apply]. A
// master that cannot be imported has [Change.Err] set; only an invalid option in file fails the
// whole call.
func Import(
	sentinels []Sentinel, file []config.Seed, masters map[string]*sentinelv1.Master, passwords map[string]bool,
) ([]*Change, []Disagreement, error) {
	changes, disagreements := []*Change{}, []Disagreement{}
	names := map[string]bool{}
	for _, s := range sentinels {
		for name := range s.Masters {
			names[name] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		m := merge(name, sentinels)
		if i := slices.IndexFunc(file, func(s config.Seed) bool { return s.Name == name }); i >= 0 {
			if err := m.applyFile(file[i]); err != nil {
				return nil, nil, err
			}
		}
		c := m.change(masters[name], passwords[name])
		c.Notes = append(c.Notes, m.notes...)
		changes, disagreements = append(changes, c), append(disagreements, m.disagreements...)
	}
	return changes, disagreements, nil
}

// merged is a group combined from the reports of all Sentinels.
type merged struct {
	group
	disagreements []Disagreement
	notes         []string
	// err is why the group cannot be imported.
	err error
}

// merge combines the Sentinels' reports of the named master, which at least one of them must know.
// It sets err in the result if they disagree on the address, or if the address, the name or an
// option is invalid.
func merge(name string, all []Sentinel) *merged {
	m := &merged{
		name: name, imported: true, options: raftfsm.DefaultOptions(), pauseReason: pauseReason(all),
	}
	var known []Statement
	var having []Sentinel
	for _, s := range all {
		_, ok := s.Masters[name]
		if ok {
			having = append(having, s)
		}
		known = append(known, Statement{s.Addr, map[bool]string{true: "known", false: "unknown"}[ok]})
	}
	if len(having) < len(all) {
		m.disagreements = append(m.disagreements,
			Disagreement{Master: name, What: "whether it exists", Says: known, Taken: "known"})
	}
	at, same := m.reconcile(
		having,
		"the master's address",
		func(s SentinelMaster) string { return hostPort(s.Fields) },
		func([]string) string { return "" },
	)
	if !same {
		m.err = errors.New("the Sentinels disagree on the master's address")
		return m
	}
	if m.address, m.err = raftfsm.ParseAddr(at); m.err != nil {
		return m
	}
	m.mergeOptions(having)
	m.mergeReplicas(having)
	m.addWarnings(having, len(all))
	if err := raftfsm.CheckNewName(name); err != nil { // Redis Sentinel accepts any name.
		m.err = fmt.Errorf(
			"%w; monitor it under a different name (sentinelctl monitor NAME %s %d %d), and configure its clients to use that name",
			err,
			text.Shell(m.address.Host),
			m.address.Port,
			m.options.Quorum,
		)
	}
	return m
}

// reconcile returns the value that get extracts from each Sentinel, and true if all values are
// equal. Otherwise it records a disagreement and returns the value that safest chooses.
func (m *merged) reconcile(
	having []Sentinel,
	what string,
	get func(SentinelMaster) string,
	safest func([]string) string,
) (string, bool) {
	var says []Statement
	var values []string
	for _, s := range having {
		value := get(s.Masters[m.name])
		says, values = append(says, Statement{s.Addr, value}), append(values, value)
	}
	slices.Sort(values)
	if values = slices.Compact(values); len(values) == 1 {
		return values[0], true
	}
	taken := safest(values)
	m.disagreements = append(m.disagreements, Disagreement{Master: m.name, What: what, Says: says, Taken: taken})
	return taken, false
}

// sentinelOptions lists the options that Sentinels report, each with the function that chooses the
// safest of conflicting values.
var sentinelOptions = []struct {
	name   string
	safest func(values []string) string
}{
	{"quorum", largest},
	{"down-after-milliseconds", largest},
	{"failover-timeout", largest},
	{"parallel-syncs", smallest},
	{"notification-script", anyScript},
	{"client-reconfig-script", anyScript},
}

// largest returns the largest number, which makes a failover later or requires more votes.
func largest(values []string) string { return slices.MaxFunc(values, compareNumbers) }

// smallest returns the smallest number, so that fewer replicas resync at a time.
func smallest(values []string) string { return slices.MinFunc(values, compareNumbers) }

// anyScript returns a path if any Sentinel has one, so that no script is dropped silently. The nodes
// refuse a path that they do not allow.
func anyScript(paths []string) string { return slices.Max(paths) }

// compareNumbers compares two decimal integers. Text that is not a number counts as 0.
func compareNumbers(a, b string) int {
	x, _ := strconv.ParseInt(a, 10, 64)
	y, _ := strconv.ParseInt(b, 10, 64)
	return cmp.Compare(x, y)
}

// mergeOptions sets the options and the epoch from the Sentinels' reports, and chooses the safest
// value if they disagree. An invalid option value sets m.err.
func (m *merged) mergeOptions(having []Sentinel) {
	for _, o := range sentinelOptions {
		value, _ := m.reconcile(having, o.name, func(s SentinelMaster) string { return s.Fields[o.name] }, o.safest)
		if value == "" {
			continue
		}
		options, err := m.options.Set(o.name, value)
		if err != nil {
			m.err = err
			return
		}
		m.options, m.named = options, append(m.named, o.name)
	}
	epoch, _ := m.reconcile(having, "config-epoch", func(s SentinelMaster) string {
		return s.Fields["config-epoch"]
	}, largest)
	m.epoch, _ = strconv.ParseUint(epoch, 10, 64)
}

// mergeReplicas sets m.replicas to every replica that any Sentinel knows, and records a
// disagreement if their lists differ. An invalid address is skipped with a note. The cluster later
// drops the replicas that the master does not list.
func (m *merged) mergeReplicas(having []Sentinel) {
	m.reconcile(having, "replicas", func(s SentinelMaster) string {
		return strings.Join(s.replicas(), " ")
	}, func([]string) string { return "all of them" })
	var all []string
	for _, s := range having {
		all = append(all, s.Masters[m.name].replicas()...)
	}
	slices.Sort(all)
	for _, at := range slices.Compact(all) {
		a, err := raftfsm.ParseAddr(at)
		switch {
		case err != nil:
			m.notes = append(m.notes, fmt.Sprintf("replica %s is not imported: %v", at, err))
		case a != m.address:
			m.replicas = append(m.replicas, a)
		}
	}
}

// addWarnings adds notes if the master is down or failing over, or if it has more Sentinels than
// asked, the number that were queried.
func (m *merged) addWarnings(having []Sentinel, asked int) {
	for _, s := range having {
		fields := s.Masters[m.name].Fields
		flags := strings.Split(fields["flags"], ",")
		for _, f := range []struct{ flag, words string }{
			{"failover_in_progress", "a failover is in progress"},
			{"o_down", "the master is objectively down"},
			{"s_down", "the master is down"},
		} {
			if slices.Contains(flags, f.flag) {
				m.notes = append(m.notes, fmt.Sprintf("%s reports that %s", s.Addr, f.words))
				break
			}
		}
		if others, err := strconv.Atoi(fields["num-other-sentinels"]); err == nil && others+1 > asked {
			m.notes = append(
				m.notes,
				fmt.Sprintf(
					"%s knows of %d Sentinels for this master, but --from-sentinel lists only %d; stop all of them before you resume the master",
					s.Addr,
					others+1,
					asked,
				),
			)
		}
	}
}

// applyFile overrides the merged options with those that a file sets explicitly. A different
// address in the file is only recorded as a disagreement.
func (m *merged) applyFile(seed config.Seed) error {
	if !seed.Address.IsZero() && m.err == nil && seed.Address != m.address {
		// The file may predate the last failover, so trust the Sentinels.
		m.disagreements = append(m.disagreements, Disagreement{
			Master: m.name, What: "the master's address", Taken: m.address.String(),
			sources: "the file and the Sentinels",
			Says: []Statement{
				{seed.Location.String(), seed.Address.String()}, {"every Sentinel", m.address.String()},
			},
		})
	}
	file := groupOf(seed)
	for _, name := range file.named {
		for _, value := range file.values(name) {
			options, err := m.options.Set(name, value)
			if err != nil {
				return err
			}
			m.options = options
		}
		if !slices.Contains(m.named, name) {
			m.named = append(m.named, name)
		}
	}
	return nil
}

// change returns the change that imports the group. A new master is created paused. An existing
// master is updated if it is paused, and otherwise only compared.
func (m *merged) change(present *sentinelv1.Master, otherPassword bool) *Change {
	if m.err != nil {
		c := newChange(m.name, m.address.String(), None)
		c.Err, c.Error = m.err, m.err.Error()
		return c
	}
	if present == nil {
		return m.create()
	}
	c := m.compare(present, otherPassword)
	if len(c.Differences) > 0 && present.GetPause() == nil {
		c.Action, c.Request, c.Unresolved = differs, nil, true
		c.Note("the master is not paused, so it was compared but not updated")
	}
	if !hasInstance(present, m.address.String()) {
		c.Note(
			"the Sentinels report %s as the master, but this cluster does not know that address as the master or one of its replicas",
			m.address,
		)
		c.markUnresolved()
	}
	return c
}

// pauseReason returns the pause reason for an imported master, which tells the operator to stop the
// Sentinels in from before resuming. If the text would be too long, it names only the first
// Sentinel.
func pauseReason(from []Sentinel) string {
	const format = "imported from the Sentinels %s, which still handle failovers; stop them, then resume this master"
	var addrs []string
	for _, s := range from {
		addrs = append(addrs, s.Addr)
	}
	if text := fmt.Sprintf(format, strings.Join(addrs, ", ")); len(text) <= maxReason {
		return text
	}
	return fmt.Sprintf(format, fmt.Sprintf("%s and %d more", addrs[0], len(addrs)-1))
}

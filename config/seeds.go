package config

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// seedDraft is a seed whose lines are still being read.
type seedDraft struct {
	Seed
	// optionLocations records where each option was set. A repeated option has one key per first
	// value, of the form "NAME VALUE".
	optionLocations map[string]Location
}

// parseSeeds parses the lines about masters. It reads all monitor lines first, so that the order of
// lines does not matter, as in Redis 6.2 and later. The masters named in known need no monitor
// line.
func (p *parser) parseSeeds(known ...string) {
	drafts := map[string]*seedDraft{}
	for _, l := range p.lines {
		if l.words[0] != "sentinel" {
			continue
		}
		if len(l.words) < 2 {
			p.addFault(l.location,
				"sentinel requires arguments, for example: sentinel monitor mymaster 127.0.0.1 6379 2")
			continue
		}
		if strings.EqualFold(l.words[1], "monitor") {
			p.parseMonitor(drafts, l)
		}
	}
	for _, name := range known {
		if drafts[name] == nil {
			drafts[name] = &seedDraft{
				Name: name, Options: raftfsm.DefaultOptions(), optionLocations: map[string]Location{},
			}
		}
	}
	for _, l := range p.lines {
		if l.words[0] == "sentinel" && len(l.words) >= 2 && !strings.EqualFold(l.words[1], "monitor") {
			p.parseMasterLine(drafts, l)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(drafts)) {
		p.config.Seeds = append(p.config.Seeds, drafts[name].finish())
	}
	p.checkSharedAddresses()
}

// parseMonitor adds a draft for a "sentinel monitor" line. If the address or quorum is invalid, it
// records a fault but keeps the draft, so that the master's other lines are still checked.
func (p *parser) parseMonitor(drafts map[string]*seedDraft, l line) {
	if len(l.words) != 6 {
		p.addFault(l.location, "sentinel monitor: wrong number of arguments (%d); expected NAME HOST PORT QUORUM%s",
			len(l.words)-2, commentHint(l.words))
		return
	}
	name := l.words[2]
	if err := raftfsm.CheckNewName(name); err != nil {
		p.addFault(l.location, "sentinel monitor: %v; choose a different name and update the clients to use it", err)
		return
	}
	if before, again := drafts[name]; again {
		p.addFault(l.location, "sentinel monitor: master %s is already defined at %s; names must be unique", name,
			before.Location)
		return
	}
	d := &seedDraft{
		Name: name, Location: l.location, optionLocations: map[string]Location{"quorum": l.location},
	}
	drafts[name] = d
	port, err := strconv.ParseUint(l.words[4], 10, 16)
	if err != nil || port == 0 {
		p.addFault(l.location, "sentinel monitor %s: port %q is not allowed; expected %s", name, l.words[4], wantPort1)
		return
	}
	if d.Address, err = raftfsm.NewAddr(l.words[3], int(port)); err == nil {
		err = raftfsm.CheckHost(l.words[3])
	}
	if err != nil {
		p.addFault(l.location, "sentinel monitor %s: %v", name, err)
		return
	}
	d.Options, err = raftfsm.DefaultOptions().Set("quorum", l.words[5])
	if err != nil {
		p.addFault(l.location, "sentinel monitor %s: %v", name, err)
		return
	}
	if d.Options.Quorum > 1 {
		p.markClustered(l)
	}
}

// finish returns the seed with its explicit options and their locations, in the order of the option
// table. If crash-after-milliseconds is not set explicitly, finish derives its default from the
// other options.
func (d *seedDraft) finish() Seed {
	// Any cluster that accepts a seed has the feature level for this option.
	if _, named := d.optionLocations[raftfsm.CrashAfterOption]; !named {
		d.Options.CrashAfter = d.Options.InitialCrashAfter()
	}
	for _, opt := range raftfsm.OptionTable() {
		for key, place := range d.optionLocations {
			if name, _, _ := strings.Cut(key, " "); name != opt.Name {
				continue
			}
			if n := len(d.ExplicitOptions); n > 0 && d.ExplicitOptions[n-1].Name == opt.Name {
				d.ExplicitOptions[n-1].Location = laterLocation(d.ExplicitOptions[n-1].Location, place)
				continue
			}
			d.ExplicitOptions = append(d.ExplicitOptions, ExplicitOption{opt.Name, place})
		}
	}
	return d.Seed
}

// laterLocation returns the location that was read later, across the files, the environment and the
// flags. It does not compare line numbers.
func laterLocation(a, b Location) Location {
	if a.order > b.order {
		return a
	}
	return b
}

// markClustered records the first line that makes sense only in a cluster of several nodes.
// checkCluster reports that line if cluster-peers is not set.
func (p *parser) markClustered(l line) {
	if p.firstClusterLine == nil {
		p.firstClusterLine = &l
	}
}

// parseMasterLine handles a "sentinel" line other than monitor. It skips global directives, notes
// ignored ones, and applies a per-master option to the draft of its master.
func (p *parser) parseMasterLine(drafts map[string]*seedDraft, l line) {
	name := strings.ToLower(l.words[1])
	if _, isGlobal := asGlobalDirective(l); isGlobal {
		return
	}
	if name == "zone" {
		p.addZoneLine(l)
		return
	}
	if why, ok := ignoredSentinelLines[name]; ok {
		if name == "known-sentinel" {
			p.markClustered(l)
		}
		if !addKnownReplica(drafts, name, l.words[2:]) && !p.mastersOnly {
			p.noteIgnored(l.location, "sentinel "+name, why)
		}
		return
	}
	before := len(p.faults)
	p.parseOptionLine(drafts, name, l)
	if len(l.words) > 2 && drafts[l.words[2]] != nil {
		p.deferFaults(&drafts[l.words[2]].Seed, before)
	}
}

// deferFaults moves the faults from the given index on to the master d, and reports them as warnings. It does nothing
// without [Input.DeferOptionFaults].
func (p *parser) deferFaults(d *Seed, from int) {
	if !p.deferOptionFaults {
		return
	}
	for _, f := range p.faults[from:] {
		d.Faults = append(d.Faults, f)
		p.warn(f.Location, "this line is skipped if master %s already exists: %s", d.Name, f.Text)
	}
	p.faults = p.faults[:from]
}

// parseOptionLine applies a line that sets the named option of a master, or records a fault.
func (p *parser) parseOptionLine(drafts map[string]*seedDraft, name string, l line) {
	opt, ok := raftfsm.LookupOption(name)
	if !ok || opt.Name == "quorum" || opt.Internal {
		p.addFault(l.location, "unknown directive \"sentinel %s\"%s", name,
			p.suggest("sentinel", name, sentinelDirectiveNames()))
		return
	}
	if len(l.words) < 4 || len(l.words) > 4 && !opt.Repeated {
		p.addFault(l.location, "sentinel %s: wrong number of arguments (%d); expected NAME VALUE, where VALUE is %s%s",
			name, len(l.words)-2, opt.ExpectedValue(),
			commentHint(l.words))
		return
	}
	d, ok := drafts[l.words[2]]
	if !ok && opt.Secret {
		p.addFault(
			l.location,
			"sentinel %s: the first argument is not a monitored master (it is not shown because it may be the secret); "+
				"expected NAME VALUE, with a matching line sentinel monitor NAME HOST PORT QUORUM",
			name,
		)
		return
	}
	if !ok {
		p.addFault(l.location,
			"sentinel %s: master %q is not monitored; add the line: sentinel monitor NAME HOST PORT QUORUM",
			name, l.words[2])
		return
	}
	p.setOption(d, opt, l)
}

// maxReplicas limits the replicas per master that are taken from a file. Redis Sentinel never
// forgets a replica that is gone, so its files can list many.
const maxReplicas = 200

// addKnownReplica adds the replica from a known-replica or known-slave line, as written by Redis
// Sentinel, to its master's draft. It reports whether it accepted the line.
func addKnownReplica(drafts map[string]*seedDraft, name string, words []string) bool {
	if name != "known-replica" && name != "known-slave" || len(words) != 3 || drafts[words[0]] == nil {
		return false
	}
	d := drafts[words[0]]
	port, err := strconv.Atoi(words[2])
	if err != nil {
		return false
	}
	a, err := raftfsm.NewAddr(words[1], port)
	if err != nil || raftfsm.CheckHost(a.Host) != nil || a == d.Address || len(d.Replicas) >= maxReplicas {
		return false
	}
	if !slices.Contains(d.Replicas, a) {
		d.Replicas = append(d.Replicas, a)
	}
	return true
}

// setOption sets a per-master option in d, unless a source of higher precedence has already set it.
// A repetition at the same precedence overrides the earlier value with a warning, and an invalid
// value is recorded as a fault.
func (p *parser) setOption(d *seedDraft, opt raftfsm.Option, l line) {
	key := opt.Name
	if opt.Repeated {
		key += " " + strings.ToLower(l.words[3])
	}
	before, again := d.optionLocations[key]
	if again && before.precedence > l.location.precedence {
		return
	}
	if again && before.precedence == l.location.precedence {
		p.warn(l.location, "sentinel %s %s is set more than once; this value overrides the one at %s", opt.Name,
			d.Name, before)
	}
	opts, err := d.Options.Set(opt.Name, strings.Join(l.words[3:], " "))
	if err != nil {
		p.addFault(l.location, "sentinel %s %s: %v", opt.Name, d.Name, err)
		return
	}
	d.optionLocations[key] = l.location
	// This is no fault, because the cluster may have stored the value, and the node must then still start.
	if err := raftfsm.CheckNewValues(d.Options, opts); err != nil && !p.mastersOnly {
		p.warn(l.location, "sentinel %s %s: %v. The master is not added with this value", opt.Name, d.Name, err)
	}
	d.Options = opts
}

// sentinelDirectiveNames returns the words that may follow "sentinel", except ignored ones, for
// spelling hints.
func sentinelDirectiveNames() []string {
	names := append([]string{"monitor"}, globalSentinelDirectives...)
	for _, o := range raftfsm.OptionTable() {
		if o.Name != "quorum" && !o.Internal {
			names = append(names, o.Name)
		}
	}
	return names
}

// checkSharedAddresses records a fault for each "sentinel monitor" line whose address an earlier
// line already monitors under another name.
func (p *parser) checkSharedAddresses() {
	seeds := slices.Clone(p.config.Seeds)
	slices.SortStableFunc(seeds, func(a, b Seed) int { return cmp.Compare(a.Location.order, b.Location.order) })
	owner := map[raftfsm.Addr]Seed{}
	for _, s := range seeds {
		if before, taken := owner[s.Address]; taken && !s.Address.IsZero() {
			p.addFault(s.Location, "sentinel monitor %s: %s is already monitored as master %s, at %s", s.Name,
				s.Address, before.Name, before.Location)
		}
		owner[s.Address] = s
	}
}

package raftfsm

import (
	"maps"
	"slices"
)

// Masters, proxies and names of commands are called legacy if they are older than [closedDefaultsLevel].
// Running proxies may depend on the open defaults of that time, and an upgrade must not interrupt them.
// Below that level, everything is legacy. A new cluster reaches the level before it accepts a master.

// HasClosedDefaults reports whether masters and proxies that are added from now on are not legacy.
func (s *State) HasClosedDefaults() bool { return s.level >= closedDefaultsLevel }

// IsLegacyMaster reports whether m is legacy. The state does not know the standalone proxies and the
// proxies in configuration files, so they count as legacy if their master does.
func (s *State) IsLegacyMaster(m *Master) bool { return !s.HasClosedDefaults() || m.legacy }

// IsLegacyProxy reports whether a proxy on a node is legacy. fromFile is false for a cluster-wide proxy.
// A proxy from a file also counts as legacy while its master is unknown, when it serves no client.
func (s *State) IsLegacyProxy(p Proxy, fromFile bool) bool {
	if fromFile {
		m, known := s.Master(p.Name)
		return !known || s.IsLegacyMaster(m)
	}
	i, found := slices.BinarySearchFunc(s.legacyProxies, p, compareProxies)
	return !s.HasClosedDefaults() || found && s.legacyProxies[i] == p
}

// IsLegacyName reports whether the name of a renamed command of m is legacy. Earlier releases have
// served such a name to every client.
func (s *State) IsLegacyName(m *Master, command string) bool {
	return !s.HasClosedDefaults() || slices.Contains(m.legacyRenames, command)
}

// raiseLevel raises the feature level. If that reaches closedDefaultsLevel, it records all masters,
// proxies and names as legacy. If it reaches lostWritesLevel, it announces the new defaults of the masters.
func (d *draft) raiseLevel(level uint32) {
	changesDefaults := d.s.level < lostWritesLevel && level >= lostWritesLevel
	if d.s.level < closedDefaultsLevel && level >= closedDefaultsLevel {
		d.s.legacyProxies = d.s.proxies
		for m := range d.s.Masters() {
			d.edit(m.Name).markLegacy()
		}
	}
	d.s.level = max(d.s.level, level)
	if changesDefaults {
		for m := range d.s.Masters() {
			d.announceNewDefaults(m)
		}
	}
	d.s.rebuildArchive()
}

// markLegacy records m and its present names as legacy.
func (m *Master) markLegacy() {
	m.legacy, m.legacyRenames = true, slices.Sorted(maps.Keys(m.Options.RenameCommand))
}

// setOptions replaces the options of m. A name that changes is no longer legacy.
func (m *Master) setOptions(o Options) {
	var kept []string
	for _, command := range m.legacyRenames {
		if o.RenameCommand[command] == m.Options.RenameCommand[command] {
			kept = append(kept, command)
		}
	}
	m.Options, m.legacyRenames = o, kept
}

// forgetLegacyProxy ensures that p counts as new if it is added again.
func (s *State) forgetLegacyProxy(p Proxy) {
	if i, found := slices.BinarySearchFunc(s.legacyProxies, p, compareProxies); found {
		s.legacyProxies = slices.Concat(s.legacyProxies[:i], s.legacyProxies[i+1:])
	}
}

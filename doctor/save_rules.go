package doctor

import (
	"cmp"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// defaultSaveRules are those of Redis 6.2 and later. lastDefaultSaveRule is the same in every version.
const (
	defaultSaveRules    = "3600 1 300 100 " + lastDefaultSaveRule
	lastDefaultSaveRule = "60 10000"
)

// saveRules returns the instance's save setting. It is "" if the setting is empty or unknown.
func (in Instance) saveRules() string { return cmp.Or(in.Setup.Settings["save"], in.Settings["save"]) }

// intendedSaveRules reports whether an include line has probably damaged the save rules of an instance, and if so,
// returns the best guess at the original rules. After an include, Redis 7 and later keep only the last save line.
// Redis does not report its included files, so the remaining rule is the only sign.
func (g Group) intendedSaveRules(in Instance) (rules string, damaged bool) {
	rule := in.saveRules()
	_, changes, _ := strings.Cut(rule, " ")
	if strings.Count(rule, " ") != 1 || in.NoConfigFile || in.isChartPod() {
		return "", false
	}
	for _, other := range g.Instances {
		if strings.HasSuffix(other.saveRules(), " "+rule) {
			return other.saveRules(), true
		}
	}
	switch {
	case rule == lastDefaultSaveRule:
		return defaultSaveRules, true
	case intOrZero(changes) > 1 && g.mayUseInclude():
		return defaultSaveRules + " " + rule, true
	}
	return "", false
}

// mayUseInclude reports whether an instance has started safely although sentinelctl has not set that up.
func (g Group) mayUseInclude() bool {
	return slices.ContainsFunc(g.Master.Instances, func(in raftfsm.Instance) bool {
		return in.SafeStartRunID != "" && in.SafeRestartSetup == raftfsm.SafeRestartUnknown
	})
}

// checkSaveRules reports an instance whose save rules an include line has probably damaged.
func checkSaveRules(rep *reporter, g Group, in Instance) {
	if intended, damaged := g.intendedSaveRules(in); damaged {
		rep.withValue(intended).addForInstance(in.Addr, "save_rules_damaged",
			"has only the save rule %q; an include line in its configuration file has probably removed the others",
			text.Shorten(in.saveRules(), text.MaxName))
	}
}

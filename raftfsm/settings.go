package raftfsm

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// Settings are those of the whole cluster, named as in sentinel.conf.
type Settings struct {
	// ResolveHostnames: masters may be named by host names where the Sentinel protocol is spoken.
	ResolveHostnames bool
	// AnnounceHostnames: clients are given host names as they were given, not the IP addresses that those have.
	AnnounceHostnames bool
	// BrakePercent is the share of all masters that may be down at once, and at least 10 of them, before a node doubts itself
	// where it reaches no instance beside theirs; 0 = off.
	BrakePercent int
	// RemoveDeadAfter is for how many seconds a member must be unheard of to be removed, 60 or more; 0 = it stays.
	RemoveDeadAfter int
}

// settingNames are the settings in name order. The value of each is yes or no, or a number.
var settingNames = [...]string{"announce-hostnames", "failover-brake", "remove-dead-nodes-after", "resolve-hostnames"}

const (
	announceHostnames = iota
	failoverBrake
	removeDeadNodesAfter
	resolveHostnames
)

// numericSettings are the settings that are whole numbers: their values before one is given, and what is allowed besides 0, which turns each off. A member
// is removed after longer than a restart takes.
var numericSettings = map[string]struct {
	before      string
	least, most int
	want        string
}{
	settingNames[failoverBrake]:        {"50", 1, 100, "a percentage as a whole number, 0 to 100; 0 = off"},
	settingNames[removeDeadNodesAfter]: {"0", 60, 365 * 24 * 60 * 60, "a whole number of seconds, 60 to 31536000; 0 = off"},
}

// SettingWant says what a setting may be.
func SettingWant(name string) string { return cmp.Or(numericSettings[name].want, "yes or no") }

// SettingValue is a setting's value as the state has it, and whether it is allowed.
func SettingValue(name, value string) (normal string, allowed bool) {
	number, is := numericSettings[name]
	if !is {
		value = strings.ToLower(value)
		return value, value == "yes" || value == "no"
	}
	n, err := strconv.Atoi(value)
	return strconv.Itoa(n), err == nil && (n == 0 || n >= number.least && n <= number.most)
}

// settingValues are the values given, in the order of their names; "" for never.
type settingValues [len(settingNames)]string

// Settings returns the present ones; what was never given a value is at its default.
func (s *State) Settings() Settings {
	number := func(i int) int {
		value, _ := s.Setting(settingNames[i])
		n, _ := strconv.Atoi(value) // it was checked when it was set
		return n
	}
	return Settings{
		BrakePercent:      number(failoverBrake),
		RemoveDeadAfter:   number(removeDeadNodesAfter),
		ResolveHostnames:  s.settings[resolveHostnames] == "yes",
		AnnounceHostnames: s.settings[announceHostnames] == "yes",
	}
}

// Setting returns the value of a setting, by its name in lower case, and whether it was ever given one.
func (s *State) Setting(name string) (value string, given bool) {
	i := slices.Index(settingNames[:], name)
	switch number, is := numericSettings[name]; {
	case i >= 0 && s.settings[i] != "":
		return s.settings[i], true
	case is:
		return number.before, false
	}
	return "no", false
}

// with is t with values set in order; all are good or none is taken. A seed leaves alone what has a value.
func (t settingValues) with(values []*raftlogv1.OptionValue, seed bool) (settingValues, error) {
	next := t
	for _, v := range values {
		i, value, err := parseSetting(v)
		if err != nil {
			return t, err
		}
		if !seed || t[i] == "" {
			next[i] = value
		}
	}
	return next, nil
}

func parseSetting(v *raftlogv1.OptionValue) (i int, value string, err error) {
	name := strings.ToLower(v.GetName())
	if i = slices.Index(settingNames[:], name); i < 0 {
		return 0, "", fmt.Errorf("unknown setting %q; valid settings are %s", v.GetName(), strings.Join(settingNames[:], ", "))
	}
	value, allowed := SettingValue(name, v.GetValue())
	if !allowed {
		return 0, "", fmt.Errorf("setting %s: %q is not allowed; expected %s", name, v.GetValue(), SettingWant(name))
	}
	return i, value, nil
}

// values returns the settings that were given a value, in name order.
func (t settingValues) values() []*raftlogv1.OptionValue {
	var out []*raftlogv1.OptionValue
	for i, v := range t {
		if v != "" {
			out = append(out, &raftlogv1.OptionValue{Name: settingNames[i], Value: v})
		}
	}
	return out
}

func (d *draft) configure(c *raftlogv1.Configure) applyStatus {
	next, err := d.s.settings.with(c.GetSettings(), c.GetSeed())
	if err != nil {
		return refuse(InvalidArgument, "%v", err)
	}
	before, was := d.s.settings, d.s.Settings()
	if next == before {
		return accept()
	}
	d.s.settings = next
	d.changed = true
	for i, name := range settingNames {
		if next[i] != before[i] {
			d.emit(Event{Kind: EventConfigure, Detail: name + " " + next[i]})
		}
	}
	if now := d.s.Settings(); now.AnnounceHostnames != was.AnnounceHostnames {
		for m := range d.s.Masters() {
			d.announceAddressChanges(m, m, was)
		}
	}
	return accept()
}

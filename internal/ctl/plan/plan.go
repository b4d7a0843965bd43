// Package plan decides what "sentinelctl apply" and "import" change: it compares what a file or Redis Sentinels have with what the
// cluster has, and makes the requests. It sends none of them.
package plan

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/internal/conf"
	"github.com/raftsentinel/raftsentinel/internal/options"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Actions of a change. A master that differs has differences which are reported and left.
const (
	create  = "create"
	set     = "set"
	remove  = "remove"
	differs = "differs"
	// None is the action where everything is as it should be.
	None = "none"
)

// Change is what is to become of one master, or of the settings of the cluster, and what became of it.
type Change struct {
	Name        string       `json:"name"`
	Address     string       `json:"address"`
	Action      string       `json:"action"`
	Done        bool         `json:"done"`
	Differences []Difference `json:"differences"`
	Notes       []string     `json:"notes"`
	Error       string       `json:"error"`

	// Err is the error of which Error is the text.
	Err error `json:"-"`
	// Left: some of the differences are not for this command to remove.
	Left bool `json:"-"`
	// Request makes the change; nil where there is none to make.
	Request proto.Message `json:"-"`
	// Master is what the cluster has; nil where it has none.
	Master *sentinelv1.Master `json:"-"`

	// group is what is wanted, and named are those of its options that Request carries.
	group group
	named []string
	// scripts may be left out, see [Change.LeaveOutScripts].
	scripts bool
}

// Difference is one option, as it is and as it is wanted; passwords are hidden.
type Difference struct {
	Option string `json:"option"`
	Was    string `json:"was"`
	Wanted string `json:"wanted"`
}

func newChange(name, address, action string) *Change {
	return &Change{Name: name, Address: address, Action: action, Differences: []Difference{}, Notes: []string{}}
}

// Note adds a sentence for people.
func (c *Change) Note(format string, args ...any) {
	c.Notes = append(c.Notes, fmt.Sprintf(format, args...))
}

// Result is what became of the change, or with a dry run would become of it, in a word or two.
func (c *Change) Result(dryRun bool) string {
	switch {
	case c.Err != nil && dryRun:
		return "would fail"
	case c.Err != nil:
		return "failed"
	case c.Action == None:
		return "same"
	case c.Done:
		return map[string]string{create: "created", set: "set", remove: "removed"}[c.Action]
	}
	return c.Action
}

// Detail describes the differences in one line, or says what went wrong.
func (c *Change) Detail() string {
	if c.Err != nil {
		return c.Error
	}
	var out []string
	for _, d := range c.Differences {
		switch {
		case c.Action == create:
			out = append(out, strings.TrimSpace(d.Option+" "+d.Wanted))
		case d.Was == options.Hidden && d.Wanted == options.Hidden:
			out = append(out, d.Option+" differs")
		default:
			out = append(out, fmt.Sprintf("%s %s -> %s", d.Option, orNone(d.Was), orNone(d.Wanted)))
		}
	}
	return strings.Join(out, ", ")
}

func orNone(s string) string {
	if s == "" {
		return "none"
	}
	return s
}

// Apply compares the masters of a file with those of the cluster. It moves no master's address. The passwords are the answers to
// [PasswordChecks], by master.
func Apply(seeds []conf.Seed, masters map[string]*sentinelv1.Master, passwords map[string]bool) []*Change {
	out := []*Change{}
	for _, seed := range seeds {
		g, m := groupOf(seed), masters[seed.Name]
		if m == nil {
			out = append(out, g.create())
			continue
		}
		c := g.compare(m, passwords[g.name])
		if !has(m, g.address.String()) {
			c.Note("the address in the file, %s, is neither this master nor one of its replicas; apply never changes the address of a master", g.address)
			c.leave()
		}
		out = append(out, c)
	}
	return out
}

// Settings compares the settings of a file with those of the cluster.
func Settings(wanted map[string]string, now *sentinelv1.Settings) *Change {
	c := newChange("(cluster)", "", None)
	have, changed := options.SettingValues(now), map[string]string{}
	for _, name := range conf.SettingNames() {
		if want := wanted[name]; want != "" && want != have[name] {
			changed[name] = want
			c.Differences = append(c.Differences, Difference{name, have[name], want})
		}
	}
	if len(changed) > 0 {
		c.Action, c.Request = set, &sentinelv1.UpdateSettingsRequest{Settings: options.Settings(changed)}
	}
	return c
}

// Remove ends the watch over a master.
func Remove(m *sentinelv1.Master) *Change {
	c := newChange(m.GetName(), addressOf(m.GetAddress()).String(), remove)
	c.Master, c.Request = m, &sentinelv1.RemoveMasterRequest{Name: m.GetName(), AllowMissing: true}
	return c
}

// leave marks differences that stay.
func (c *Change) leave() {
	c.Left = true
	if c.Action == None {
		c.Action = differs
	}
}

// has reports whether an address is that of an instance of a master.
func has(m *sentinelv1.Master, address string) bool {
	return addressOf(m.GetAddress()).String() == address || slices.ContainsFunc(m.GetInstances(), func(in *sentinelv1.Instance) bool {
		return addressOf(in.GetAddress()).String() == address
	})
}

func addressOf(a *sentinelv1.Address) raftfsm.Addr {
	return raftfsm.Addr{Host: a.GetHost(), Port: uint16(a.GetPort())}
}

func message(a raftfsm.Addr) *sentinelv1.Address {
	return &sentinelv1.Address{Host: a.Host, Port: uint32(a.Port)}
}

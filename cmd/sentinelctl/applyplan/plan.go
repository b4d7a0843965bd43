// Package applyplan computes the changes for "sentinelctl apply" and "sentinelctl import". It compares a
// file or Redis Sentinels with the cluster and builds the requests, but does not send them.
package applyplan

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/config/options"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// The values of [Change.Action]. The action "differs" reports differences without applying them.
const (
	create  = "create"
	set     = "set"
	remove  = "remove"
	differs = "differs"
	// None means that nothing needs to change.
	None = "none"
)

// Change is the planned change to one master, one zone or the cluster settings, and its outcome.
type Change struct {
	Name        string       `json:"name"`
	Address     string       `json:"address"`
	Action      string       `json:"action"`
	Done        bool         `json:"done"`
	Differences []Difference `json:"differences"`
	Notes       []string     `json:"notes"`
	Error       string       `json:"error"`
	// Zone is set only in the change of a zone.
	Zone string `json:"zone,omitempty"`

	// Err is the error whose text is in Error.
	Err error `json:"-"`
	// Skipped is true if the request was never sent. Err is then the error of another change.
	Skipped bool `json:"-"`
	// Unresolved is true if this command will not resolve some of the differences.
	Unresolved bool `json:"-"`
	// Request applies the change. It is nil if there is nothing to apply.
	Request proto.Message `json:"-"`
	// Master is the current master in the cluster, or nil if there is none.
	Master *sentinelv1.Master `json:"-"`

	// group is the desired state, and named lists the options that Request sets.
	group group
	named []string
}

// Difference is the current and the desired value of one option. Secrets are masked.
type Difference struct {
	Option string `json:"option"`
	Was    string `json:"was"`
	Wanted string `json:"wanted"`
}

func newChange(name, address, action string) *Change {
	return &Change{Name: name, Address: address, Action: action, Differences: []Difference{}, Notes: []string{}}
}

// Note adds a remark to show to the user.
func (c *Change) Note(format string, args ...any) {
	c.Notes = append(c.Notes, fmt.Sprintf(format, args...))
}

// Result returns a short label for the outcome of the change, or for its expected outcome in a dry
// run.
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

// Detail returns the differences on one line, or the error if there is one.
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

// orNone returns s, or the word "none" if s is empty, so that an unset value is visible in a
// message.
func orNone(s string) string {
	if s == "" {
		return "none"
	}
	return s
}

// Apply compares the masters in a file with those in the cluster, and returns one change per seed,
// without sending anything. It never changes a master's address, and marks the change as unresolved
// if the seed's address is neither that master nor one of its replicas. passwords is true for the
// masters whose password differs, according to [PasswordChecks].
func Apply(seeds []config.Seed, masters map[string]*sentinelv1.Master, passwords map[string]bool) []*Change {
	out := []*Change{}
	for _, seed := range seeds {
		g, m := groupOf(seed), masters[seed.Name]
		if m == nil {
			out = append(out, g.create())
			continue
		}
		c := g.compare(m, passwords[g.name])
		if !hasInstance(m, g.address.String()) {
			c.Note(
				"the address in the file, %s, is neither this master nor one of its replicas; apply never changes the address of a master",
				g.address,
			)
			c.markUnresolved()
		}
		out = append(out, c)
	}
	return out
}

// CheckOptions returns the options of the changes that the cluster would refuse as new input, so that
// the whole file can be refused before its first change.
func CheckOptions(changes []*Change) error {
	var faults []error
	for _, c := range changes {
		request, sent := c.Request.(interface {
			GetOptions() *sentinelv1.MasterOptions
		})
		if !sent {
			continue
		}
		have, want := c.Master.GetOptions(), request.GetOptions()
		err := raftfsm.CheckNewValues(
			raftfsm.Options{AnnounceProxy: have.GetAnnounceProxy(), RenameCommand: have.GetRenameCommand()},
			raftfsm.Options{AnnounceProxy: want.GetAnnounceProxy(), RenameCommand: want.GetRenameCommand()},
		)
		if err != nil {
			faults = append(faults, fmt.Errorf("master %s: %w", c.Name, err))
		}
	}
	return errors.Join(faults...)
}

// Settings returns the change that gives the cluster the wanted settings. Settings that are missing
// from wanted keep their values. If nothing differs, the action is [None].
func Settings(wanted map[string]string, now *sentinelv1.Settings) *Change {
	c := newChange("(cluster)", "", None)
	have, changed := options.SettingValues(now), map[string]string{}
	for _, name := range config.SettingNames() {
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

// Remove returns the change that stops monitoring a master.
func Remove(m *sentinelv1.Master) *Change {
	c := newChange(m.GetName(), addressOf(m.GetAddress()).String(), remove)
	c.Master, c.Request = m, &sentinelv1.RemoveMasterRequest{Name: m.GetName(), AllowMissing: true}
	return c
}

// NoteIgnoredOptions records the options that an older node ignored when c created a master.
func (c *Change) NoteIgnoredOptions(created *sentinelv1.Master) {
	q, _ := c.Request.(*sentinelv1.MonitorMasterRequest)
	for _, warning := range options.IgnoredWarnings(q.GetOptions(), created) {
		c.Note("%s", warning)
		c.markUnresolved()
	}
}

// markUnresolved records that a difference will not be applied.
func (c *Change) markUnresolved() {
	c.Unresolved = true
	if c.Action == None {
		c.Action = differs
	}
}

// hasInstance reports whether address belongs to the master m or one of its replicas.
func hasInstance(m *sentinelv1.Master, address string) bool {
	return addressOf(m.GetAddress()).String() == address ||
		slices.ContainsFunc(m.GetInstances(), func(in *sentinelv1.Instance) bool {
			return addressOf(in.GetAddress()).String() == address
		})
}

func addressOf(a *sentinelv1.Address) raftfsm.Addr {
	return raftfsm.Addr{Host: a.GetHost(), Port: uint16(a.GetPort())}
}

func addressProto(a raftfsm.Addr) *sentinelv1.Address {
	return &sentinelv1.Address{Host: a.Host, Port: uint32(a.Port)}
}

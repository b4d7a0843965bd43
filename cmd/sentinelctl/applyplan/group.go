package applyplan

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/config/options"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const passOption = "auth-pass"

// group is the desired state of a master and its replicas, from a file or from Redis Sentinels.
type group struct {
	name     string
	address  raftfsm.Addr
	replicas []raftfsm.Addr
	epoch    uint64
	imported bool
	// pauseReason is the pause reason with which the master is created, or "" to create it
	// unpaused.
	pauseReason string
	options     raftfsm.Options
	// named lists the options to apply. All other options keep their current values.
	named []string
}

// groupOf returns the desired state that a seed describes. The seed's replicas are not included.
func groupOf(s config.Seed) group {
	g := group{name: s.Name, address: s.Address, options: s.Options}
	for _, n := range s.ExplicitOptions {
		g.named = append(g.named, n.Name)
	}
	return g
}

// values returns the values of an option. Only rename-command can have more than one.
func (g group) values(name string) []string {
	opt, _ := raftfsm.LookupOption(name)
	return opt.Values(&g.options)
}

// putOptions copies the named options into o and returns their field names. It fails if it would
// copy a password that is not valid UTF-8.
func (g group) putOptions(o *sentinelv1.MasterOptions, named []string) ([]string, error) {
	if slices.Contains(named, passOption) && !utf8.ValidString(g.options.AuthPass.Reveal()) {
		return nil,
			errors.New(
				"option auth-pass: the password is not valid UTF-8, which gRPC requires; set it with SENTINEL SET, " +
					"or in the configuration file of a node that does not monitor the master yet",
			)
	}
	return options.Put(o, g.options, named...), nil
}

// create returns the change that starts monitoring the group, with every named option as a
// difference and the secrets masked. If the request cannot be built, the change has Err set.
func (g group) create() *Change {
	c := newChange(g.name, g.address.String(), create)
	c.group = g
	for _, name := range g.named {
		for _, v := range g.values(name) {
			if name == passOption && v != "" {
				v = options.Hidden
			}
			if command, _, _ := strings.Cut(v, " "); name == options.Rename {
				v = command + " " + options.Hidden
			}
			c.Differences = append(c.Differences, Difference{Option: name, Wanted: v})
		}
	}
	c.buildRequest(g.named)
	return c
}

// compare returns the change that updates the named options in which master m differs from g. It
// does not compare addresses. The cluster never reveals a password, so the caller sets
// otherPassword if the password differs; see [PasswordChecks].
func (g group) compare(m *sentinelv1.Master, otherPassword bool) *Change {
	c := newChange(g.name, addressOf(m.GetAddress()).String(), None)
	c.group, c.Master = g, m
	hidden := map[bool]string{true: options.Hidden}
	for _, name := range g.named {
		switch name {
		case options.Rename:
			have := m.GetOptions().GetRenameCommand()
			for _, command := range slices.Sorted(maps.Keys(g.options.RenameCommand)) {
				if was, renamed := have[command]; was != g.options.RenameCommand[command] {
					c.Differences = append(c.Differences,
						Difference{name + " " + command, hidden[renamed], options.Hidden})
				}
			}
		case passOption:
			has, wants := m.GetOptions().GetAuthPassSet(), !g.options.AuthPass.IsZero()
			if has != wants || wants && otherPassword {
				c.Differences = append(c.Differences, Difference{name, hidden[has], hidden[wants]})
			}
		default:
			if want := g.values(name)[0]; want != options.Stored(m.GetOptions(), name) {
				c.Differences = append(c.Differences, Difference{name, options.Get(m.GetOptions(), name), want})
			}
		}
	}
	if len(c.Differences) > 0 {
		var differing []string
		for _, d := range c.Differences {
			if name, _, _ := strings.Cut(d.Option, " "); !slices.Contains(differing, name) {
				differing = append(differing, name)
			}
		}
		c.Action = set
		c.buildRequest(differing)
	}
	return c
}

// buildRequest sets c.Request to the request that applies the named options: an update if c.Master
// is set, and otherwise a creation. A master that an import creates has crash detection disabled,
// unless that option is named. If the request cannot be built, buildRequest sets c.Err and c.Error
// instead.
func (c *Change) buildRequest(named []string) {
	g, o := c.group, &sentinelv1.MasterOptions{}
	update := &sentinelv1.UpdateMasterRequest{Name: g.name, Options: o}
	if slices.Contains(named, options.Rename) {
		// An update replaces the whole map. Keep the entries that are not named, and check the
		// revision so that no concurrent change is lost.
		all := map[string]string{}
		maps.Copy(all, c.Master.GetOptions().GetRenameCommand())
		maps.Copy(all, g.options.RenameCommand)
		g.options.RenameCommand = all
		update.ExpectedRevision = c.Master.GetRevision()
	}
	fields, err := g.putOptions(o, named)
	if err != nil {
		c.Err, c.Error = err, err.Error()
		return
	}
	c.named = named
	if c.Master != nil {
		update.UpdateMask = &fieldmaskpb.FieldMask{Paths: fields}
		c.Request = update
		return
	}
	if g.imported && o.CrashAfterMs == nil {
		o.CrashAfterMs = new(int64(0)) // Behave as Redis Sentinel did.
	}
	q := &sentinelv1.MonitorMasterRequest{
		Name: g.name, Address: addressProto(g.address), Options: o, PausedReason: g.pauseReason, Epoch: g.epoch,
	}
	for _, r := range g.replicas {
		q.Replicas = append(q.Replicas, addressProto(r))
	}
	c.Request = q
}

// PasswordChecks returns validate-only requests whose responses show whether the passwords in a
// file differ from those in the cluster. It includes only masters that have a password in both
// places.
func PasswordChecks(
	seeds []config.Seed,
	masters map[string]*sentinelv1.Master,
) ([]*sentinelv1.UpdateMasterRequest, error) {
	var out []*sentinelv1.UpdateMasterRequest
	for _, seed := range seeds {
		g := groupOf(seed)
		if !slices.Contains(g.named, passOption) || g.options.AuthPass.IsZero() ||
			!masters[g.name].GetOptions().GetAuthPassSet() {
			continue
		}
		q := &sentinelv1.UpdateMasterRequest{
			Name: g.name, Options: &sentinelv1.MasterOptions{}, ValidateOnly: true, Force: true,
		}
		if _, err := g.putOptions(q.GetOptions(), []string{passOption}); err != nil {
			return nil, err
		}
		out = append(out, q)
	}
	return out, nil
}

// NameChecks returns validate-only requests whose responses show whether the names of renamed
// commands in a file differ from those that the cluster has hidden. Each request has one command.
func NameChecks(seeds []config.Seed, masters map[string]*sentinelv1.Master) (out []*sentinelv1.UpdateMasterRequest) {
	for _, seed := range seeds {
		have, wanted := masters[seed.Name].GetOptions().GetRenameCommand(), seed.Options.RenameCommand
		for _, command := range slices.Sorted(maps.Keys(wanted)) {
			if have[command] != raftfsm.HiddenName {
				continue
			}
			out = append(out, &sentinelv1.UpdateMasterRequest{
				Name:         seed.Name,
				ValidateOnly: true,
				Force:        true,
				Options:      &sentinelv1.MasterOptions{RenameCommand: map[string]string{command: wanted[command]}},
				UpdateMask: &fieldmaskpb.FieldMask{
					Paths: []string{options.Named(options.Rename).Field + "." + command},
				},
			})
		}
	}
	return out
}

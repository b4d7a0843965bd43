// Package options converts per-master options and cluster settings between their sentinel.conf
// names and API messages.
package options

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Hidden is displayed in place of a password.
const Hidden = "******"

// Rename is the only option whose value is a map rather than a single value.
const Rename = "rename-command"

// tlsModes maps the values of the tls option to the API's enum, and [tlsModeNames] is its inverse.
var (
	tlsModes = map[string]sentinelv1.TlsMode{
		"": sentinelv1.TlsMode_TLS_MODE_UNSPECIFIED, "yes": sentinelv1.TlsMode_TLS_MODE_YES,
		"no": sentinelv1.TlsMode_TLS_MODE_NO,
	}
	tlsModeNames = map[sentinelv1.TlsMode]string{
		sentinelv1.TlsMode_TLS_MODE_UNSPECIFIED: "", sentinelv1.TlsMode_TLS_MODE_YES: "yes",
		sentinelv1.TlsMode_TLS_MODE_NO: "no",
	}
)

// Option is a settable option together with its field in MasterOptions.
type Option struct {
	raftfsm.Option
	field protoreflect.FieldDescriptor
}

// table lists the settable options in the order of [raftfsm.OptionTable].
var table = func() (out []*Option) {
	fields := (*sentinelv1.MasterOptions)(nil).ProtoReflect().Descriptor().Fields()
	for _, o := range raftfsm.OptionTable() {
		if !o.Internal {
			out = append(out, &Option{o, fields.ByName(protoreflect.Name(o.Field))})
		}
	}
	return out
}()

// Table lists the options that can be set.
func Table() []*Option { return slices.Clone(table) }

// Names returns the configuration names of all per-master options, in the order of [Table].
func Names() []string {
	var names []string
	for _, o := range table {
		names = append(names, o.Name)
	}
	return names
}

// Named returns the option with the given name. It panics if the name is not in [Table].
func Named(name string) *Option {
	return table[slices.IndexFunc(table, func(o *Option) bool { return o.Name == name })]
}

// IsDuration reports whether the option's value is a number of milliseconds.
func (opt *Option) IsDuration() bool {
	_, is := opt.Pointer(new(raftfsm.Options)).(*time.Duration)
	return is
}

// Value returns the option's value in a message, in the text form that the state machine uses, and
// reports whether the field is set. It does not support [Rename].
func (opt *Option) Value(o *sentinelv1.MasterOptions) (value string, set bool) {
	m := o.ProtoReflect()
	switch opt.field.Kind() {
	case protoreflect.BoolKind:
		if !m.Has(opt.field) || opt.showsDefault(o) {
			return opt.Default, false
		}
		value = opt.BoolText(m.Get(opt.field).Bool())
	case protoreflect.EnumKind:
		var known bool
		if value, known = tlsModeNames[o.GetTls()]; !known {
			value = o.GetTls().String()
		}
	default:
		value = m.Get(opt.field).String()
	}
	return value, m.Has(opt.field)
}

// showsDefault reports whether o has the effective value of an option that is not set. Only
// keep-lost-writes needs that distinction, because its default depends on other options.
func (opt *Option) showsDefault(o *sentinelv1.MasterOptions) bool {
	return opt.Name == raftfsm.KeepLostWritesOption && o != nil && o.DefaultKeepLostWrites != nil &&
		o.GetDefaultKeepLostWrites() == o.GetKeepLostWrites()
}

// Put copies the option's value from the state machine's options into a message. A password is
// copied in plain text. If keep-lost-writes has its default, the field is cleared.
func (opt *Option) Put(to *sentinelv1.MasterOptions, from *raftfsm.Options) {
	var value protoreflect.Value
	switch v := opt.Pointer(from).(type) {
	case *int:
		value = protoreflect.ValueOfInt32(int32(*v))
	case *time.Duration:
		value = protoreflect.ValueOfInt64(v.Milliseconds())
	case *bool:
		value = protoreflect.ValueOfBool(*v)
	case *raftfsm.Secret:
		value = protoreflect.ValueOfString(v.Reveal())
	case *string:
		switch {
		case opt.field.Kind() == protoreflect.BoolKind && *v == "":
			to.ProtoReflect().Clear(opt.field)
			return
		case opt.field.Kind() == protoreflect.BoolKind:
			value = protoreflect.ValueOfBool(*v == opt.BoolText(true))
		case opt.field.Kind() == protoreflect.EnumKind:
			value = protoreflect.ValueOfEnum(tlsModes[*v].Number())
		default:
			value = protoreflect.ValueOfString(*v)
		}
	default:
		to.RenameCommand = maps.Clone(from.RenameCommand)
		return
	}
	to.ProtoReflect().Set(opt.field, value)
}

// Put copies the named options into a message and returns their field names. A password is copied
// in plain text. Put panics if a name is not in [Table].
func Put(to *sentinelv1.MasterOptions, from raftfsm.Options, names ...string) (fields []string) {
	for _, name := range names {
		opt := Named(name)
		opt.Put(to, &from)
		fields = append(fields, opt.Field)
	}
	return fields
}

// IgnoredWarnings returns a warning for each option of a new master that is missing from the response.
// An older node drops the fields that it does not know, instead of refusing the request.
func IgnoredWarnings(sent *sentinelv1.MasterOptions, created *sentinelv1.Master) (warnings []string) {
	for _, opt := range table {
		if created == nil || opt.Secret || opt.Repeated { // A response does not show these as they were sent.
			continue
		}
		value, requested := opt.Value(sent)
		known := created.GetOptions().ProtoReflect().Has(opt.field)
		if requested && !known && value != opt.Default {
			warnings = append(warnings, "the node runs an older version and ignores the option "+opt.Name+
				"; upgrade all nodes, then set the option again")
		}
	}
	return warnings
}

// CommandName returns the name under which the instances accept a command, given the renamed commands
// in a response. It fails if the cluster has hidden that name.
func CommandName(renamed map[string]string, command string) (string, error) {
	name := cmp.Or(renamed[strings.ToLower(command)], command)
	if name == raftfsm.HiddenName {
		return "", fmt.Errorf("the command %s is renamed, and the nodes reveal its name only to an administrator; "+
			"use --user and --password-file, or run sentinelctl as root on a node", strings.ToUpper(command))
	}
	return name, nil
}

// Shown returns the name and display value of each option that has a value. The password is masked
// if AuthPassSet is true, as in a response from the cluster.
func Shown(o *sentinelv1.MasterOptions) (out [][2]string) {
	for _, opt := range table {
		if v := opt.displayValue(o); v != "" {
			out = append(out, [2]string{opt.Name, v})
		}
	}
	return out
}

// Get returns the display value of an option in a message, or "" if the option has none. It panics
// if name is not in [Table].
func Get(o *sentinelv1.MasterOptions, name string) string {
	return Named(name).displayValue(o)
}

// Stored is like [Get], but returns the value that the cluster stores, which is "" if keep-lost-writes has
// its default.
func Stored(o *sentinelv1.MasterOptions, name string) string {
	if opt := Named(name); opt.showsDefault(o) {
		return opt.Default
	}
	return Get(o, name)
}

// displayValue returns the option's value as text. It masks the password only if AuthPassSet is
// true. An unset number is "0", and an unset bool is "".
func (opt *Option) displayValue(o *sentinelv1.MasterOptions) string {
	switch {
	case opt.Name == Rename:
		var pairs []string
		for _, name := range slices.Sorted(maps.Keys(o.GetRenameCommand())) {
			pairs = append(pairs, name+" "+o.GetRenameCommand()[name])
		}
		return strings.Join(pairs, ", ")
	case opt.Secret && o.GetAuthPassSet():
		return Hidden
	case opt.showsDefault(o):
		return opt.BoolText(o.GetKeepLostWrites()) + " (default)"
	}
	v, set := opt.Value(o)
	if !set && opt.field.Kind() == protoreflect.BoolKind {
		return "" // An older node does not send this option.
	}
	return v
}

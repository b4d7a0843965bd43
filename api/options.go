package api

import (
	"maps"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/config/options"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const renamePath = "rename_command"

// scalarOptions lists the options that have a single value: all except rename-command, which is a
// map.
var scalarOptions = slices.DeleteFunc(options.Table(), func(o *options.Option) bool { return o.Name == options.Rename })

// monitorOptionValues converts the fields that are set in o to the option values of a Monitor
// command.
func monitorOptionValues(o *sentinelv1.MasterOptions) []*raftlogv1.OptionValue {
	var out []*raftlogv1.OptionValue
	for _, opt := range scalarOptions {
		if v, set := opt.Value(o); set {
			out = append(out, raftfsm.OptionValue(opt.Name, opt.CanonicalValue(v)))
		}
	}
	return append(out, renameCommandDiff(nil, o.GetRenameCommand())...)
}

// updateOptionValues returns the option values of a Set command. With a field mask it converts the
// listed fields, and a listed field that is not set gets its default. Without a mask it converts
// the fields that are set. It validates the mask, but not the values. needsRevision is true if the
// values were computed from the current options, which therefore must not change before the command
// is applied.
func updateOptionValues(
	now raftfsm.Options,
	o *sentinelv1.MasterOptions,
	mask []string,
) (out []*raftlogv1.OptionValue, needsRevision bool, err error) {
	var paths []string
	for _, opt := range scalarOptions {
		paths = append(paths, opt.Field)
	}
	paths = append(paths, renamePath)
	var renamed []*raftlogv1.OptionValue
	for _, path := range mask {
		if command, ok := strings.CutPrefix(path, renamePath+"."); ok {
			name, set := o.GetRenameCommand()[command]
			if name == raftfsm.HiddenName && now.RenameCommand[strings.ToLower(command)] != "" {
				continue
			}
			if !set {
				name = command // Renaming a command to itself removes the renaming.
			}
			renamed = append(renamed, raftfsm.OptionValue(options.Rename, command+" "+name))
		} else if !slices.Contains(paths, path) {
			return nil, false,
				apierror.Invalid("update_mask: unknown path %q; valid paths are %s", path, strings.Join(paths, ", "))
		}
	}
	for _, opt := range scalarOptions {
		v, set := opt.Value(o)
		switch named := slices.Contains(mask, opt.Field); {
		case len(mask) > 0 && !named, len(mask) == 0 && !set:
			continue
		case !set && opt.Name == "quorum":
			return nil, false,
				apierror.Invalid("%s: listed in update_mask but has no default; specify a value", opt.Field)
		case !set:
			v = opt.Default
		}
		out = append(out, raftfsm.OptionValue(opt.Name, opt.CanonicalValue(v)))
	}
	if slices.Contains(mask, renamePath) || (len(mask) == 0 && len(o.GetRenameCommand()) > 0) {
		changed := renameCommandDiff(now.RenameCommand, o.GetRenameCommand())
		out, needsRevision = append(out, changed...), len(changed) > 0
	}
	if len(out) == 0 && len(mask) == 0 {
		return nil, false, apierror.Invalid("options: nothing to set; valid fields are %s", strings.Join(paths, ", "))
	}
	return append(out, renamed...), needsRevision, nil
}

// checkOptionChanges applies the rules for new input to the options that a request changes. stored is the
// zero value for a new master.
func (s *adminService) checkOptionChanges(st *raftfsm.State, name string, stored, wanted raftfsm.Options) error {
	if err := st.CheckNewOptions(stored, wanted); err != nil {
		return apierror.Invalid("master %s: %v", name, err)
	}
	return s.checkScriptChanges(stored, wanted)
}

// renameCommandDiff returns the rename-command values that turn the renamings in from into those in
// to. A renaming is removed by renaming the command to itself. [raftfsm.HiddenName] keeps the
// name in from, so a client can send back a map that it has read.
func renameCommandDiff(from, to map[string]string) []*raftlogv1.OptionValue {
	lower := map[string]string{}
	var out []*raftlogv1.OptionValue
	for _, k := range slices.Sorted(maps.Keys(to)) {
		name := strings.ToLower(k)
		lower[name] = to[k]
		if keeps := to[k] == raftfsm.HiddenName && from[name] != ""; !keeps && from[name] != to[k] {
			out = append(out, &raftlogv1.OptionValue{Name: options.Rename, Value: k + " " + to[k]})
		}
	}
	for _, k := range slices.Sorted(maps.Keys(from)) {
		if _, stays := lower[k]; !stays {
			out = append(out, &raftlogv1.OptionValue{Name: options.Rename, Value: k + " " + k})
		}
	}
	return out
}

// optionsMessage converts options to their message. It omits secrets and shows only whether a
// password is set, and which commands are renamed. keep-lost-writes has its effective value in st.
func optionsMessage(st *raftfsm.State, o raftfsm.Options) *sentinelv1.MasterOptions {
	out := &sentinelv1.MasterOptions{AuthPassSet: !o.AuthPass.IsZero()}
	for _, opt := range scalarOptions {
		if !opt.Secret {
			opt.Put(out, &o)
		}
	}
	if o.KeepLostWrites == raftfsm.KeepLostWritesDefault {
		out.KeepLostWrites, out.DefaultKeepLostWrites = new(st.KeepsLostWrites(o)), new(st.KeepsLostWrites(o))
	}
	out.RenameCommand = hideNames(o, func(string) bool { return false })
	return out
}

package raftfsm

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// Options holds the settings of one master, named as in sentinel.conf. The value must not be
// modified once it is part of a state.
type Options struct {
	// Quorum is how many voters must consider the master down. It is at least 1.
	Quorum int
	// DownAfter is how long an instance may go without a valid reply before it is considered down.
	DownAfter time.Duration
	// FailoverTimeout limits one failover attempt.
	FailoverTimeout time.Duration
	// ParallelSyncs is how many replicas are repointed at a time after a failover.
	ParallelSyncs int
	// AuthUser and AuthPass are the credentials for every instance of the group.
	AuthUser string
	AuthPass Secret
	// FormerAuthUser and FormerAuthPass are tried if an instance rejects the current credentials.
	// An empty FormerAuthUser means AuthUser, and "default" means Redis's default user.
	FormerAuthUser string
	FormerAuthPass Secret
	// NotificationScript and ClientReconfigScript are paths on the nodes.
	NotificationScript   string
	ClientReconfigScript string
	// MasterRebootDownAfter is how long a restarted master may take to respond. 0 means no separate
	// limit.
	MasterRebootDownAfter time.Duration
	// RenameCommand maps a command's standard name, in lower case, to its name on the instances.
	RenameCommand map[string]string
	// FailoverCooldown is the minimum time between automatic failovers. It applies if the last two
	// were less than twice this time apart. 0 disables it.
	FailoverCooldown time.Duration
	// CrashAfter is how long the master's port may refuse connections before the master is
	// considered down, provided that its replicas confirm the crash. If it is 0, only DownAfter
	// applies.
	CrashAfter time.Duration
	// Fence makes a master that is partitioned from its replicas reject writes.
	Fence bool
	// MaxFailoverLoss is the maximum lag of a replica that is promoted automatically. The lag is
	// the time between the first write that the replica missed and the master's last response. 0
	// means no limit.
	MaxFailoverLoss time.Duration
	// KeepLostWrites saves the old master's unreplicated writes after a failover. It is [KeepLostWritesOn],
	// [KeepLostWritesOff] or [KeepLostWritesDefault]; see [Options.KeepsLostWrites].
	KeepLostWrites string
	// RestartGuard replaces a master that restarts without its data.
	RestartGuard bool
	// Quarantine prevents the resync of an instance that has significant data that the master never
	// had.
	Quarantine bool
	// SyncReplication is [SyncOff], [SyncOn] or [SyncStrict].
	SyncReplication string
	// AnnounceProxy selects the master address that Sentinel clients get: "no" for the instance's,
	// "yes" for that of the node's own proxy, or a fixed HOST:PORT.
	AnnounceProxy string
	// HomeZone is the zone that is preferred for the master, or "" if there is none.
	HomeZone string
	// FailbackAfter is how long a replica in the home zone must be in sync before the master is
	// switched back to it. 0 disables failback.
	FailbackAfter time.Duration
	// CrossZoneFailover is [CrossZoneAuto] or [CrossZoneManual].
	CrossZoneFailover string
	// ReplicateUsers applies the master's ACL users to every instance.
	ReplicateUsers bool
	// ConfigRewrite allows CONFIG REWRITE to be sent to the instances.
	ConfigRewrite bool
	// TLS selects whether to connect to the instances over TLS: "yes", "no", or "" to use the
	// node's tls-replication setting.
	TLS string
}

// Option is a row of the option table, which describes the per-master options. Configuration files,
// flags, gRPC, the Sentinel protocol and the documentation are all derived from the table.
type Option struct {
	Name string
	// Field is the name of the option's field in the API's MasterOptions.
	Field string
	// Default is the value if the option is not set. It is empty if there is no default.
	Default string
	// Detection is set if the option affects failure detection. Changing it begins a new
	// generation.
	Detection bool
	// Secret is set if the value can be written but is never shown.
	Secret bool
	// Repeated is set if the option can be given more than once, and the values accumulate.
	Repeated bool
	// Internal is set if the cluster maintains the option itself, and users do not set it.
	Internal bool
	// Help describes the option for the manual. Example is a sample value for an option without a
	// default.
	Help, Example string

	// Pointer returns a pointer to the option's field in an Options. The pointer's type determines
	// how values are parsed.
	Pointer func(*Options) any

	// omitDefault is set if the default value is not stored. Every new option needs it, so that snapshots
	// stay the same as before the option existed.
	omitDefault bool
	// minValue is the minimum of a numeric option. If zeroDisables is set, 0 is also allowed and
	// turns the option off.
	minValue     int64
	zeroDisables bool
	// allowed lists the valid values of a boolean or enumerated option. For a boolean, the value
	// for false comes first.
	allowed []string
	// valid reports whether a text option accepts a value. If it is nil, every value is valid.
	valid func(string) bool
	// expected describes the valid values of a text option, for error messages.
	expected string
}

var defaultOptions = func() (o Options) {
	for _, opt := range optionTable {
		if opt.Default != "" && opt.set(&o, opt.Default) != nil {
			panic("the default of " + opt.Name)
		}
	}
	return o
}()

// DefaultOptions returns the default options. They match Redis Sentinel's, except for the cooldown.
// Quorum has no default and is 0. CrashAfter is also 0; see [Options.InitialCrashAfter].
func DefaultOptions() Options { return defaultOptions }

// ExpectedValue describes the valid values of the option, for help and error messages.
func (opt Option) ExpectedValue() string {
	what := "milliseconds"
	switch opt.Pointer(&Options{}).(type) {
	case *int:
		what = "a whole number"
	case *time.Duration:
	case *bool:
		return opt.BoolText(true) + " or " + opt.BoolText(false)
	default:
		return opt.expected
	}
	what = fmt.Sprintf("%s, %d or greater, at most %d", what, opt.minValue, maxNumber)
	if opt.zeroDisables {
		what += "; 0 = off"
	}
	return what
}

// BoolText returns how a boolean option spells the given value, such as "yes" or "off". opt must be
// a boolean option.
func (opt Option) BoolText(on bool) string {
	if on {
		return opt.allowed[1]
	}
	return opt.allowed[0]
}

// Values returns the option's values in o as text, with a secret in plain text. There is exactly
// one value, unless the option is repeated.
func (opt Option) Values(o *Options) []string {
	switch v := opt.Pointer(o).(type) {
	case *int:
		return []string{strconv.Itoa(*v)}
	case *time.Duration:
		return []string{strconv.FormatInt(v.Milliseconds(), 10)}
	case *bool:
		return []string{opt.BoolText(*v)}
	case *string:
		return []string{*v}
	case *Secret:
		return []string{v.Reveal()}
	}
	var out []string
	for _, k := range slices.Sorted(maps.Keys(o.RenameCommand)) {
		out = append(out, k+" "+o.RenameCommand[k])
	}
	return out
}

// set parses v and stores it in the option's field of o. After an error, o must be discarded.
func (opt Option) set(o *Options, v string) error {
	if opt.allowed != nil && !slices.Contains(opt.allowed, v) || opt.valid != nil && !opt.valid(v) {
		return errOption
	}
	switch to := opt.Pointer(o).(type) {
	case *int:
		n, err := opt.parseNumber(v)
		*to = int(n)
		return err
	case *time.Duration:
		n, err := opt.parseNumber(v)
		*to = time.Duration(n) * time.Millisecond
		return err
	case *bool:
		*to = v == opt.BoolText(true)
	case *string:
		*to = v
	case *Secret:
		*to = NewSecret(v)
	default:
		return setRename(o, v)
	}
	return nil
}

// parseNumber parses a decimal value. It returns errOption unless the value is from minValue to
// maxNumber, or is "0" and zeroDisables is set.
func (opt Option) parseNumber(v string) (int64, error) {
	if opt.zeroDisables && v == "0" {
		return 0, nil
	}
	n, err := strconv.ParseInt(v, 10, 64)
	if err != nil || n < opt.minValue || n > maxNumber {
		return 0, errOption
	}
	return n, nil
}

// maxValueBytes limits the length of an option's value.
const maxValueBytes = 4096

var errOption = fmt.Errorf("bad value")

// OptionTable lists the per-master options in a fixed order.
func OptionTable() []Option { return slices.Clone(optionTable) }

// LookupOption finds an option by name, ignoring case. It also accepts Valkey's name for the reboot
// option.
func LookupOption(name string) (Option, bool) {
	name = strings.ToLower(name)
	if name == "primary-reboot-down-after-period" {
		name = "master-reboot-down-after-period"
	}
	for i := range optionTable {
		if optionTable[i].Name == name {
			return optionTable[i], true
		}
	}
	return Option{}, false
}

// With returns a copy of o with the values applied in order. If any name is unknown or any value is
// invalid, it returns only an error. It accepts internal options, and does not check feature levels
// or that a quorum is set.
func (o Options) With(values []*raftlogv1.OptionValue) (Options, error) {
	o.RenameCommand = maps.Clone(o.RenameCommand)
	for _, v := range values {
		opt, ok := LookupOption(v.GetName())
		if !ok {
			return Options{}, fmt.Errorf("unknown option %q; valid options are %s", v.GetName(), optionNames())
		}
		value := OptionText(v)
		if len(value) > maxValueBytes {
			return Options{},
				fmt.Errorf("option %s: the value has %d bytes; the limit is %d", opt.Name, len(value), maxValueBytes)
		}
		if i := strings.IndexFunc(value, isControl); i >= 0 {
			return Options{}, fmt.Errorf("option %s: control characters are not allowed", opt.Name)
		}
		// Values that are not secret appear in events, which must be UTF-8.
		if !opt.Secret && !utf8.ValidString(value) {
			return Options{}, fmt.Errorf("option %s: %q is not UTF-8", opt.Name, value)
		}
		if err := opt.set(&o, value); err != nil {
			shown := strconv.Quote(value)
			if opt.Secret {
				shown = secretMask
			}
			if !errors.Is(err, errOption) {
				return Options{}, fmt.Errorf("option %s: %w; expected %s", opt.Name, err, opt.ExpectedValue())
			}
			return Options{},
				fmt.Errorf("option %s: %s is not allowed; expected %s", opt.Name, shown, opt.ExpectedValue())
		}
	}
	return o, nil
}

// Set returns a copy of o with one option set to a value that a user has written. Unlike
// [Options.With], it accepts the spellings of [Option.CanonicalValue].
func (o Options) Set(name, value string) (Options, error) {
	opt, _ := LookupOption(name) // With rejects an unknown name.
	next, err := o.With([]*raftlogv1.OptionValue{OptionValue(name, opt.CanonicalValue(value))})
	if err != nil {
		return next, err
	}
	return next, checkRenamedCommands(o, next)
}

// OptionValue returns an option's value as the log stores it. Text in the log must be UTF-8, so any
// other value, such as a binary password, is stored as raw bytes.
func OptionValue(name, value string) *raftlogv1.OptionValue {
	if !utf8.ValidString(value) {
		return &raftlogv1.OptionValue{Name: name, Raw: []byte(value)}
	}
	return &raftlogv1.OptionValue{Name: name, Value: value}
}

// OptionText returns the value in v without the option's name, whether it is stored as text or as
// raw bytes. Secrets are not masked. It is the inverse of [OptionValue].
func OptionText(v *raftlogv1.OptionValue) string {
	if len(v.GetRaw()) > 0 {
		return string(v.GetRaw())
	}
	return v.GetValue()
}

// Values returns the option values that recreate o from [DefaultOptions], in table order. They
// include secrets, and are meant for the log and for snapshots.
func (o Options) Values() []*raftlogv1.OptionValue {
	var out []*raftlogv1.OptionValue
	for _, opt := range optionTable {
		for _, v := range opt.Values(&o) {
			if v != "" && (!opt.omitDefault || v != opt.Default) {
				out = append(out, OptionValue(opt.Name, v))
			}
		}
	}
	return out
}

// Equal reports whether two sets of options are the same.
func (o Options) Equal(p Options) bool {
	return slices.EqualFunc(o.Values(), p.Values(), func(a, b *raftlogv1.OptionValue) bool {
		return a.GetName() == b.GetName() && OptionText(a) == OptionText(b)
	})
}

// withFormerCredentials returns o with the credentials of was as its former credentials, if the
// credentials have changed. If keep is set, the existing former credentials are kept instead.
func (o Options) withFormerCredentials(was Options, keep bool) Options {
	if o.AuthUser == was.AuthUser && o.AuthPass == was.AuthPass {
		return o
	}
	if !keep {
		o.FormerAuthUser, o.FormerAuthPass = cmp.Or(was.AuthUser, defaultUser), was.AuthPass
	}
	return o
}

// defaultUser is the Redis user for authentication without a user name.
const defaultUser = "default"

// sameDetection reports whether o and p agree on all options that affect failure detection.
func (o Options) sameDetection(p Options) bool {
	for _, opt := range optionTable {
		if opt.Detection && !slices.Equal(opt.Values(&o), opt.Values(&p)) {
			return false
		}
	}
	return true
}

// optionNames returns the names of all options, including internal ones, separated by commas.
func optionNames() string {
	names := make([]string, len(optionTable))
	for i, o := range optionTable {
		names[i] = o.Name
	}
	return strings.Join(names, ", ")
}

// setRename applies a rename-command value of the form "COMMAND NEWNAME". Renaming a command to
// itself removes the entry.
func setRename(o *Options, v string) error {
	words := strings.Fields(v)
	if len(words) != 2 {
		return fmt.Errorf("the value has %d words instead of 2; command names must not be empty or contain spaces",
			len(words))
	}
	name := strings.ToLower(words[0])
	if strings.EqualFold(words[0], words[1]) {
		delete(o.RenameCommand, name)
		return nil
	}
	if o.RenameCommand == nil {
		o.RenameCommand = map[string]string{}
	}
	o.RenameCommand[name] = words[1]
	return nil
}

func isControl(r rune) bool { return r < ' ' || r == 0x7f }

package raftfsm

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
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
	// KeepLostWrites saves the old master's unreplicated writes after a failover.
	KeepLostWrites bool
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
	// Level is the feature level that the option needs, or 0 if every level supports it.
	Level uint32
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

const (
	maxNumber    = math.MaxInt32
	expectedUser = "a user name, or empty for none"
	expectedPass = "a password, or empty for none"
	expectedPath = "the path of an executable, or empty for none"
)

var (
	yesNo = []string{"no", "yes"}
	onOff = []string{"off", "on"}
)

// optionTable lists the options in the order in which snapshots and listings have them.
var optionTable = []Option{
	{
		Name: "quorum", Field: "quorum", minValue: 1, Pointer: func(o *Options) any { return &o.Quorum },
	},
	{
		Name:      "down-after-milliseconds",
		Field:     "down_after_ms",
		Default:   "30000",
		minValue:  1,
		Detection: true,
		Pointer:   func(o *Options) any { return &o.DownAfter },
		Help:      "How long an instance can go without a valid reply to PING before a node considers it down (SDOWN), in milliseconds.",
	},
	{
		Name: "failover-timeout", Field: "failover_timeout_ms", Default: "180000", minValue: 1,
		Pointer: func(o *Options) any { return &o.FailoverTimeout },
		Help:    "Time limit for one failover attempt, in milliseconds.",
	},
	{
		Name: "parallel-syncs", Field: "parallel_syncs", Default: "1", minValue: 1,
		Pointer: func(o *Options) any { return &o.ParallelSyncs },
		Help:    "How many replicas are reconfigured to replicate from a new master at the same time.",
	},
	{
		Name: "auth-user", Field: "auth_user", expected: expectedUser,
		Pointer: func(o *Options) any { return &o.AuthUser },
		Help:    "The ACL user that sentineld uses to authenticate with the master and its replicas.",
		Example: "sentineld",
	},
	{
		Name:     "auth-pass",
		Field:    "auth_pass",
		Secret:   true,
		expected: expectedPass,
		Pointer:  func(o *Options) any { return &o.AuthPass },
		Help:     "The password that sentineld uses to authenticate with the master and its replicas. If you put the password in a configuration file, make sure that other users cannot read the file.",
		Example:  "a-password",
	},
	{
		Name: "former-auth-user", Internal: true, expected: expectedUser,
		Pointer: func(o *Options) any { return &o.FormerAuthUser },
	},
	{
		Name: "former-auth-pass", Internal: true, Secret: true, expected: expectedPass,
		Pointer: func(o *Options) any { return &o.FormerAuthPass },
	},
	{
		Name:     "notification-script",
		Field:    "notification_script",
		expected: expectedPath,
		Pointer:  func(o *Options) any { return &o.NotificationScript },
		Help:     "A script that every node runs for each warning-level event. These are the events that Redis Sentinel classifies as warnings.",
		Example:  "/etc/sentineld/scripts/notify.sh",
	},
	{
		Name: "client-reconfig-script", Field: "client_reconfig_script", expected: expectedPath,
		Pointer: func(o *Options) any { return &o.ClientReconfigScript },
		Help:    "A script that every node runs when the master changes.",
		Example: "/etc/sentineld/scripts/reconfig.sh",
	},
	{
		Name:         "master-reboot-down-after-period",
		Field:        "master_reboot_down_after_ms",
		Default:      "0",
		zeroDisables: true,
		Detection:    true,
		Pointer:      func(o *Options) any { return &o.MasterRebootDownAfter },
		Help:         "How long a restarted master can spend loading its data before it is considered down, in milliseconds. If the master restarts again while loading, the timer is not reset. 0 disables this limit.",
	},
	{
		Name:     "rename-command",
		Field:    "rename_command",
		Repeated: true,
		expected: "COMMAND NEWNAME; COMMAND COMMAND removes the renaming",
		Pointer:  func(o *Options) any { return &o.RenameCommand },
		Help:     "The name that sentineld uses for a command that is renamed on the Redis instances. Use one line per command.",
		Example:  "CONFIG a-secret-name",
	},
	{
		// Redis Sentinel waits twice failover-timeout.
		Name: "failover-cooldown", Field: "failover_cooldown_ms", Default: "10000", Level: cooldownLevel,
		zeroDisables: true, Pointer: func(o *Options) any { return &o.FailoverCooldown },
		Help: "Minimum time between automatic failovers of this master, in milliseconds. " +
			"The cooldown applies only if the last two automatic failovers were close together: less than twice this value apart (20 seconds by default). 0 disables the cooldown.",
	},
	{
		Name:         CrashAfterOption,
		Field:        "crash_after_ms",
		Default:      "0",
		Level:        CrashAfterLevel,
		minValue:     100,
		zeroDisables: true,
		Detection:    true,
		Pointer:      func(o *Options) any { return &o.CrashAfter },
		Help: "How long the master's port can refuse connections before the master is considered down, in milliseconds (minimum 100). 0 disables crash detection. " +
			"The replicas must confirm the crash by reporting that their link to the master is down. " +
			"A slow restart can also trigger a failover, because the timer can keep running while the master loads its data (see Failure detection in the documentation). " +
			"The default is 0 instead of 2000 if you import the master from Redis Sentinel, or add it with down-after-milliseconds above 30000.",
	},
	{
		Name: "max-failover-loss-milliseconds", Field: "max_failover_loss_ms", Default: "0",
		Level: maxFailoverLossLevel, zeroDisables: true, Pointer: func(o *Options) any { return &o.MaxFailoverLoss },
		Help: "Maximum replication lag that a replica can have and still be promoted automatically, in milliseconds. " +
			"The lag is the time between the first write that the replica missed and the master's last response. " +
			"If even the best replica exceeds this limit, no replica is promoted. " +
			"There is then no master until the failed master comes back or an operator forces a failover. The limit does not apply while the lag is unknown. 0 disables the limit.",
	},
	{
		Name:    "fence",
		Field:   "fence",
		Default: "off",
		Level:   FenceLevel,
		allowed: onOff,
		Pointer: func(o *Options) any { return &o.Fence },
		Help:    "If on, a master that is partitioned from its replicas rejects writes. If off, the master accepts the writes, and a failover loses them.",
	},
	{
		Name:    "keep-lost-writes",
		Field:   "keep_lost_writes",
		Default: "off",
		Level:   keepLostWritesLevel,
		allowed: onOff,
		Pointer: func(o *Options) any { return &o.KeepLostWrites },
		Help:    "If on, sentineld saves the old master's unreplicated writes to a file after a failover. The writes are saved before a resync replaces the old master's data.",
	},
	{
		Name:    "restart-guard",
		Field:   "restart_guard",
		Default: "yes",
		Level:   RestartGuardLevel,
		allowed: yesNo,
		Pointer: func(o *Options) any { return &o.RestartGuard },
		Help:    "If yes, and the master loses data in a restart, sentineld promotes a replica that still has the data.",
	},
	{
		Name:    "quarantine",
		Field:   "quarantine",
		Default: "yes",
		Level:   QuarantineLevel,
		allowed: yesNo,
		Pointer: func(o *Options) any { return &o.Quarantine },
		Help: "If yes, sentineld does not resync an instance if the resync may delete data that the master never had. The instance is quarantined (kept read-only) instead. " +
			"If you set the option to no, all quarantined instances of this master are resynced, and data that exists only on them is lost.",
	},
	{
		Name:     SyncOption,
		Field:    "sync_replication",
		Default:  SyncOff,
		Level:    syncLevel,
		allowed:  []string{SyncOff, SyncOn, SyncStrict},
		expected: "off, on or strict",
		Pointer:  func(o *Options) any { return &o.SyncReplication },
		Help: "If on or strict, proxies hold the master's replies until every in-sync replica has acknowledged them, and only those replicas are promoted automatically. " +
			"If no in-sync replica is left, the master continues alone with on, and replies stop with strict.",
	},
	{
		Name:     AnnounceProxyOption,
		Field:    "announce_proxy",
		Default:  "no",
		Level:    announceProxyLevel,
		valid:    isProxyAnnouncement,
		expected: "yes, no, or the HOST:PORT of a proxy or load balancer",
		Pointer:  func(o *Options) any { return &o.AnnounceProxy },
		Help: "If yes, Sentinel clients get the address of the proxy on the node that they ask, instead of the master's address. " +
			"With HOST:PORT, they get that address, such as a load balancer in front of the proxies. gRPC clients always get the master's address.",
	},
	{
		Name:     "home-zone",
		Field:    "home_zone",
		Level:    ZonesLevel,
		valid:    isZoneOrEmpty,
		expected: "the name of a zone, or empty for none",
		Pointer:  func(o *Options) any { return &o.HomeZone },
		Help:     "The zone in which the master should run. Among replicas with the same priority and data, one in this zone is promoted.",
		Example:  "east",
	},
	{
		Name:         "failback-after-milliseconds",
		Field:        "failback_after_ms",
		Default:      "0",
		Level:        ZonesLevel,
		minValue:     1000,
		zeroDisables: true,
		Pointer:      func(o *Options) any { return &o.FailbackAfter },
		Help: "How long a replica in the home zone must be in sync before the master is switched back to it, in milliseconds (minimum 1000). " +
			"The switchover loses no writes, but clients must reconnect. 0 disables failback.",
	},
	{
		Name:     CrossZoneOption,
		Field:    "cross_zone_failover",
		Default:  CrossZoneAuto,
		Level:    ZonesLevel,
		allowed:  []string{CrossZoneAuto, CrossZoneManual},
		expected: "auto or manual",
		Pointer:  func(o *Options) any { return &o.CrossZoneFailover },
		Help: "If manual, only an operator can promote a replica outside the master's zone. " +
			"If the master fails and its zone has no suitable replica, there is no master until an operator acts. Every instance must have a zone.",
	},
	{
		Name:    ReplicateUsersOption,
		Field:   "replicate_users",
		Default: "no",
		Level:   redisUsersLevel,
		allowed: yesNo,
		Pointer: func(o *Options) any { return &o.ReplicateUsers },
		Help: "If yes, the ACL users of the master are applied to every instance, and changes to the users of a replica are reverted. " +
			"This option needs Redis 7.0 or later, and makes sentineld's Redis user an administrator.",
	},
	{
		Name:    ConfigRewriteOption,
		Field:   "config_rewrite",
		Default: "yes",
		Level:   configRewriteLevel,
		allowed: yesNo,
		Pointer: func(o *Options) any { return &o.ConfigRewrite },
		Help: "If yes, sentineld saves each change of an instance's role with CONFIG REWRITE. " +
			"If no, neither the nodes nor sentinelctl send that command. " +
			"The value no is safe only if every instance starts as a replica of 127.0.0.1:1 (safe restarts), " +
			"and has no other replicaof line.",
	},
	{
		Name:     "tls",
		Field:    "tls",
		allowed:  []string{"", "no", "yes"},
		expected: "yes, no, or empty for the node's tls-replication",
		Pointer:  func(o *Options) any { return &o.TLS },
		Help:     "Whether to connect to the instances over TLS: yes or no. If this option is not set, each node uses its own tls-replication setting.",
		Example:  "no",
	},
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
			// An option from a later level is omitted at its default, so that snapshots stay the
			// same as before the option existed.
			if v != "" && (opt.Level == 0 || v != opt.Default) {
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
		return fmt.Errorf("%q has %d words instead of 2; command names must not be empty or contain spaces",
			v, len(words))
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

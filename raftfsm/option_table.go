package raftfsm

import "math"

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
		Name: "failover-cooldown", Field: "failover_cooldown_ms", Default: "10000", omitDefault: true,
		zeroDisables: true, Pointer: func(o *Options) any { return &o.FailoverCooldown },
		Help: "Minimum time between automatic failovers of this master, in milliseconds. " +
			"The cooldown applies only if the last two automatic failovers were close together: less than twice this value apart (20 seconds by default). 0 disables the cooldown.",
	},
	{
		Name:         CrashAfterOption,
		Field:        "crash_after_ms",
		Default:      "0",
		omitDefault:  true,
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
		omitDefault: true, zeroDisables: true, Pointer: func(o *Options) any { return &o.MaxFailoverLoss },
		Help: "Maximum replication lag that a replica can have and still be promoted automatically, in milliseconds. " +
			"The lag is the time between the first write that the replica missed and the master's last response. " +
			"If even the best replica exceeds this limit, no replica is promoted. " +
			"There is then no master until the failed master comes back or an operator forces a failover. The limit does not apply while the lag is unknown. " +
			"With 0, the default limit applies: a replica is not promoted automatically if it was disconnected for ten times down-after-milliseconds, and at least 30 s, while the master may still have the missing writes.",
	},
	{
		Name:        "fence",
		Field:       "fence",
		Default:     "off",
		omitDefault: true,
		allowed:     onOff,
		Pointer:     func(o *Options) any { return &o.Fence },
		Help:        "If on, a master that is partitioned from its replicas rejects writes. If off, the master accepts the writes, and after a failover they must be recovered manually.",
	},
	{
		Name:     KeepLostWritesOption,
		Field:    "keep_lost_writes",
		allowed:  []string{KeepLostWritesOff, KeepLostWritesOn, KeepLostWritesDefault},
		expected: "on, off, or empty for the default",
		Pointer:  func(o *Options) any { return &o.KeepLostWrites },
		Help:     "If on, the writes that only an old master has are saved to a file before a resync replaces its data. If more than about 10 s of writes cannot be saved, the instance is quarantined. If off, the writes are lost. The default is on, except with quarantine no or in synchronous mode. An empty value restores the default.",
		Example:  "off",
	},
	{
		Name:        "restart-guard",
		Field:       "restart_guard",
		Default:     "yes",
		omitDefault: true,
		allowed:     yesNo,
		Pointer:     func(o *Options) any { return &o.RestartGuard },
		Help:        "If yes, and the master loses data in a restart, sentineld promotes a replica that still has the data.",
	},
	{
		Name:        "quarantine",
		Field:       "quarantine",
		Default:     "yes",
		omitDefault: true,
		allowed:     yesNo,
		Pointer:     func(o *Options) any { return &o.Quarantine },
		Help: "If yes, sentineld does not resync an instance if the resync may delete data that the master never had. The instance is quarantined (kept read-only) instead. " +
			"If you set the option to no, all quarantined instances of this master are resynced, and data that exists only on them is lost.",
	},
	{
		Name:        SyncOption,
		Field:       "sync_replication",
		Default:     SyncOff,
		omitDefault: true,
		allowed:     []string{SyncOff, SyncOn, SyncStrict},
		expected:    "off, on or strict",
		Pointer:     func(o *Options) any { return &o.SyncReplication },
		Help: "If on or strict, proxies hold the master's replies until every in-sync replica has acknowledged them, and only those replicas are promoted automatically. " +
			"If no in-sync replica is left, the master continues alone with on, and replies stop with strict.",
	},
	{
		Name:        AnnounceProxyOption,
		Field:       "announce_proxy",
		Default:     "no",
		omitDefault: true,
		valid:       isProxyAnnouncement,
		expected:    "yes, no, or the HOST:PORT of a proxy or load balancer",
		Pointer:     func(o *Options) any { return &o.AnnounceProxy },
		Help: "If yes, Sentinel clients get the address of the proxy on the node that they ask, instead of the master's address. " +
			"With HOST:PORT, they get that address, such as a load balancer in front of the proxies. gRPC clients always get the master's address.",
	},
	{
		Name:        "home-zone",
		Field:       "home_zone",
		omitDefault: true,
		valid:       isZoneOrEmpty,
		expected:    "the name of a zone, or empty for none",
		Pointer:     func(o *Options) any { return &o.HomeZone },
		Help:        "The zone in which the master should run. Among replicas with the same priority and data, one in this zone is promoted.",
		Example:     "east",
	},
	{
		Name:         "failback-after-milliseconds",
		Field:        "failback_after_ms",
		Default:      "0",
		omitDefault:  true,
		minValue:     1000,
		zeroDisables: true,
		Pointer:      func(o *Options) any { return &o.FailbackAfter },
		Help: "How long a replica in the home zone must be in sync before the master is switched back to it, in milliseconds (minimum 1000). " +
			"The switchover loses no writes, but clients must reconnect. 0 disables failback.",
	},
	{
		Name:        CrossZoneOption,
		Field:       "cross_zone_failover",
		Default:     CrossZoneAuto,
		omitDefault: true,
		allowed:     []string{CrossZoneAuto, CrossZoneManual},
		expected:    "auto or manual",
		Pointer:     func(o *Options) any { return &o.CrossZoneFailover },
		Help: "If manual, only an operator can promote a replica outside the master's zone. " +
			"If the master fails and its zone has no suitable replica, there is no master until an operator acts. Every instance must have a zone.",
	},
	{
		Name:        ReplicateUsersOption,
		Field:       "replicate_users",
		Default:     "no",
		omitDefault: true,
		allowed:     yesNo,
		Pointer:     func(o *Options) any { return &o.ReplicateUsers },
		Help: "If yes, the ACL users of the master are applied to every instance, and changes to the users of a replica are reverted. " +
			"This option needs Redis 7.0 or later, and makes sentineld's Redis user an administrator.",
	},
	{
		Name:        ConfigRewriteOption,
		Field:       "config_rewrite",
		Default:     "yes",
		omitDefault: true,
		allowed:     yesNo,
		Pointer:     func(o *Options) any { return &o.ConfigRewrite },
		Help: "If yes, sentineld saves each change of an instance's role with CONFIG REWRITE. " +
			"If no, neither the nodes nor sentinelctl send that command. " +
			"The value no is safe only if every instance starts as a replica of 127.0.0.1:1 (safe restarts).",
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

package doctor

const deleteUserCommand = "{redis-cli} ACL DELUSER {value}"

// userEntries describes the findings about the ACL users of Redis.
var userEntries = map[string]Entry{
	"users_missing": {
		Severity: Warning,
		Effect:   effectAfterFailover,
		Condition: "Without `replicate-users`, an ACL user of the master is missing or disabled on a replica that could " +
			"be promoted, or has none of the master's passwords there. The check needs the permission `+acl|list`. " +
			"Before Redis 7.0, it also needs `+acl|users`, and skips instances with more than 100 users. " +
			"If the users cannot be listed, only `requirepass` is compared. " +
			"If the option `replicate-users` is available for the group, the finding recommends it.",
		Why:      "Redis does not replicate ACL users, so clients of these users cannot authenticate after a failover",
		Advice:   "give the replica the same users as the master. The command shows the differences and how to fix them",
		Commands: run("sentinelctl diff {master}"),
	},
	"users_withheld": {
		Severity: Problem,
		Effect:   effectAfterFailover,
		Condition: "With `replicate-users`, a change to a user is not propagated, because it would open the `default` user, " +
			"or lock out the nodes or a replica, or because Redis could not read the user back from a file.",
		Why: "the instances have different users, and the master does not save its users until this is resolved",
		Advice: "undo the change on the master. In a pattern, ? can replace a quote or a parenthesis. " +
			"To change credentials, first update auth-user and auth-pass, " +
			"or masteruser and masterauth on every instance. To open the default user, turn replicate-users off",
		Commands: run("sentinelctl diff {master}"),
	},
	"users_reinstated": {
		Severity: Warning,
		Effect:   effectNone,
		Condition: "With `replicate-users`, a user, password or permission that was missing on an instance has been " +
			"put back. The warning lasts for 24 hours, or until the user is changed or deleted on the master.",
		Why: "if it was revoked on a replica or in a file, clients can use it again",
		Advice: "if you had revoked the access, revoke it on the master. If the instance only restarted with " +
			"outdated users, give it a writable aclfile",
		Commands: run(deleteUserCommand),
	},
	"rotation_unfinished": {
		Severity: Warning,
		Effect:   effectNone,
		Condition: "`sentinelctl rotate-password` has added a new password, and has not been run with `--finish`. " +
			"This raises no alert.",
		Why: "the old password is still valid",
		Advice: "give the new password to every application and backup job, and repeat the rotate-password command " +
			"with --finish. If you have removed a password in another way, or want to keep both, repeat it with " +
			"--dismiss instead",
	},
	"users_commands_kept": {
		Severity: Warning,
		Effect:   effectAfterFailover,
		Condition: "With `replicate-users`, an instance with a newer release than its Redis 7.0 master lists " +
			"other command rules for a user. This is normal during an upgrade.",
		Why:      "if the instance is promoted, its command rules are applied to every instance",
		Advice:   "check the rules. If they are outdated, correct the instance's file and restart it",
		Commands: run("{redis-cli} ACL LIST"),
	},
	"users_rejected": {
		Severity:  Problem,
		Effect:    effectSomeClients,
		Condition: "With `replicate-users`, an instance does not have the committed rules of a user.",
		Why:       "the user is missing there, or has its earlier permissions with the current passwords",
		Advice: "run the same release and modules on every instance, or set the user again on the master with rules " +
			"that every instance supports. To revoke a user that the master does not have, create it there, " +
			"wait for the event +redis-users, and delete it",
		Commands: run("sentinelctl diff {master}"),
	},
	"users_too_many": {
		Severity:  Problem,
		Effect:    effectAfterFailover,
		Condition: "With `replicate-users`, the master's users exceed the limits on their number or size.",
		Why:       "the users beyond the limit are missing after a failover",
		Advice:    "delete unused users on the master with ACL DELUSER, or turn replicate-users off",
		Commands:  run("{redis-cli} ACL USERS"),
	},
	"users_not_saved": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "With `replicate-users`, an instance cannot write its `aclfile`, or could not read it back.",
		Why:       "after a restart, the instance has outdated users until the leader has updated them",
		Advice: "change the named user, or make the aclfile and its directory writable for Redis. " +
			"The leader tries again every 10 seconds",
	},
	"users_unreadable": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "A user that Redis cannot read back existed before `replicate-users` was turned on.",
		Why:       "without an aclfile, a failover can save the user in redis.conf, which then fails to load",
		Advice:    "change or delete the user on the master, and in every file that already has it",
	},
	"users_inaccessible": {
		Severity:  Problem,
		Effect:    effectAfterFailover,
		Condition: "With `replicate-users`, the leader cannot read or change the users of a responding instance.",
		Why:       "the instances may have different users, and a switchover may be refused",
		Advice: "upgrade an instance that is older than Redis 7.0. If a permission is missing, this command names it, " +
			"and changes nothing",
		Commands: run("sentinelctl set {master} replicate-users=yes"),
	},
	"users_roles_unsupported": {
		Severity:  Warning,
		Effect:    effectAfterFailover,
		Condition: "With `replicate-users`, an instance has ACL roles (Valkey 9.2).",
		Why:       "roles are not replicated, so a user that has a role may be rejected or have other permissions elsewhere",
		Advice:    "define the same roles on every instance, or give the users their rules directly",
	},
}

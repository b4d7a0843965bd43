package doctor

// serviceEntries describes the findings that give the reason for a verdict on clients.
var serviceEntries = map[string]Entry{
	"not_served": {
		Severity: Problem, Effect: effectNoWrites,
		Condition: "The nodes' readings show that clients are failing, and no other finding explains why.",
		Why:       "clients cannot look up the master, or the master does not accept their writes",
		Advice:    "check the master and its replicas",
		Commands:  run("sentinelctl explain {master}"),

		ClientsFailing: true,
	},
	"service_unknown": {
		Severity: Warning, Effect: effectUnknown,
		Condition: "The nodes have no fresh evidence for one of the steps that a client takes. This is normal for a " +
			"few seconds during a switchover, or while a node restarts.",
		Why:    "clients may be failing without any other finding",
		Advice: "if the finding lasts, check whether the applications get errors, and fix the cause that it names",

		ClientsMayFail: true,
	},
	"master_awaits_leader": {
		Severity: Problem, Effect: effectNoWrites,
		Condition: "The master has had a safe restart, and the queried node knows of no leader.",
		Why:       "the master starts as a replica and rejects writes (READONLY), until a leader has checked its data",
		Advice: restoreMajorityAdvice + ". Do not promote an " +
			"instance yourself, because its replicas may have newer data, which they would lose",
		Commands: run("sentinelctl --local nodes"),

		ClientsFailing: true,
		Brief:          restoreMajorityAdvice,
	},
}

package doctor

import "strings"

// checkKeyspaceEvents reports a replica that would not send all of the master's keyspace notifications.
func checkKeyspaceEvents(rep *reporter, master, in Instance) {
	wanted, has, known := settingOfBoth(master, in, "notify-keyspace-events")
	if known && missesKeyspaceEvents(has, wanted) {
		rep.withValue(wanted).addForInstance(in.Addr, "keyspace_events_missing",
			"has notify-keyspace-events %q, but the master has %q", has, wanted)
	}
}

// missesKeyspaceEvents reports whether the flags has omit any notification that the flags wanted turn on. Redis sends
// none without K or E, and A stands for most classes of events.
func missesKeyspaceEvents(has, wanted string) bool {
	has = strings.Replace(has, "A", "Ag$lshzxetd", 1)
	isMissing := func(flag rune) bool { return !strings.ContainsRune(has, flag) }
	return strings.ContainsAny(wanted, "KE") && strings.ContainsFunc(wanted, isMissing)
}

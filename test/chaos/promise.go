package main

import "fmt"

// promise is named by what breaks it.
type promise string

const (
	switchoverLost promise = "a switchover lost writes"
	lostUntold     promise = "writes were lost and nobody told it"
	replicatedLost promise = "writes were lost that all three servers had"
	notKept        promise = "keep-lost-writes did not keep writes"
	unfenced       promise = "a master with a fence took writes on while cut off"
	lossAllowed    promise = "a replica took over that lacked more than max-failover-loss"
	crashIgnored   promise = "a crash did not count before down-after"
	twoMasters     promise = "two masters were named for one epoch"
	misled         promise = "a client was led to a server that is not the master"
	unserved       promise = "writers found no master while the fault lasted"
	needless       promise = "an instance was quarantined although the replicas were in sync"
	restless       promise = "a group did not come to rest after the fault"
)

var promises = []promise{switchoverLost, lostUntold, replicatedLost, notKept, unfenced, lossAllowed, crashIgnored, twoMasters, misled, unserved, needless, restless}

// violation is a promise that was broken, and how.
type violation struct {
	promise promise
	detail  string
}

// brokenError is a violation with its group and its fault.
type brokenError struct {
	violation
	group *group
	fault string
}

func (b *brokenError) Error() string {
	return fmt.Sprintf("BROKEN in %s (%s) by %q: %s: %s", b.group.Name, b.group.plan, b.fault, b.promise, b.detail)
}

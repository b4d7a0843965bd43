package main

import (
	"fmt"
	"slices"
)

// promise is a guarantee that the run checks. Its text describes a violation.
type promise string

const (
	switchoverLost     promise = "a switchover lost writes"
	lossUnreported     promise = "writes were lost without a report"
	replicatedLost     promise = "writes were lost that all servers had"
	notKept            promise = "keep-lost-writes did not keep writes"
	unfenced           promise = "a partitioned master with a fence kept accepting writes"
	lossLimitExceeded  promise = "a replica was promoted whose lag exceeded max-failover-loss"
	crashIgnored       promise = "a crash was not detected before down-after"
	twoMasters         promise = "two masters were reported for one epoch"
	misrouted          promise = "a client was routed to a server that is not the master"
	writesUnavailable  promise = "writers found no master while the fault lasted"
	needlessQuarantine promise = "an instance was quarantined although the replicas were in sync"
	notStabilized      promise = "a group did not stabilize after the fault"
	noProgress         promise = "a group made no progress during a lasting fault"
	wrongVerdict       promise = "the verdict on clients contradicted the writers"
	syncWriteLost      promise = "a synchronous group lost acknowledged writes"
	syncReadLost       promise = "a synchronous group lost values that were read"
	notLinearizable    promise = "a history of a synchronous group is not linearizable"

	slowSiteFailover promise = "a group had no master within down-after plus 3 s after the loss of a site"
	needlessFailover promise = "a failover began although the master's site was up"
	masterFlapped    promise = "the loss and return of a site caused unexpected failovers"
	earlyFailback    promise = "a failback began before failback-after had passed"
	lostWithoutCrash promise = "a failback, a returning site or a broken link lost writes"
	mispredicted     promise = "explain --without-zone predicted another outcome"
)

// sitePromises are the promises that a run with -sites can violate.
var sitePromises = []promise{
	slowSiteFailover, needlessFailover, masterFlapped, earlyFailback, lostWithoutCrash, mispredicted, lossUnreported,
	replicatedLost, twoMasters, misrouted, writesUnavailable, needlessQuarantine, notStabilized, syncWriteLost,
	noProgress, wrongVerdict,
}

var promises = []promise{
	switchoverLost, lossUnreported, replicatedLost, notKept, unfenced, lossLimitExceeded, crashIgnored, twoMasters,
	misrouted, writesUnavailable, needlessQuarantine, notStabilized, syncWriteLost, syncReadLost, notLinearizable,
	noProgress, wrongVerdict,
}

// checkedPromises returns the promises that a run can violate.
func checkedPromises(o options) []promise {
	all, unchecked := promises, []promise{syncWriteLost, syncReadLost, notLinearizable}
	if o.sites != "" {
		all, unchecked = sitePromises, nil
	} else if o.sync {
		unchecked = []promise{notKept, unfenced, lossLimitExceeded, crashIgnored}
	}
	if o.redisSentinel {
		unchecked = append(unchecked, wrongVerdict)
	}
	if o.lastingPeriod() == 0 {
		unchecked = append(unchecked, noProgress)
	}
	return slices.DeleteFunc(slices.Clone(all), func(p promise) bool { return slices.Contains(unchecked, p) })
}

// violation is a broken promise with its details.
type violation struct {
	promise promise
	detail  string
}

// violationError is a violation together with the group and the fault in which it occurred.
type violationError struct {
	violation
	group *group
	fault string
}

func (b *violationError) Error() string {
	return fmt.Sprintf("BROKEN in %s (%s) by %q: %s: %s", b.group.Name, b.group.groupConfig, b.fault,
		b.promise, b.detail)
}

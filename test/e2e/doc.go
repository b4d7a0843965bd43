// Package e2e tests whole clusters: real sentineld processes, real Redis servers and real signals.
// The tests use only the ports of the daemon and the output and exit codes of the programs.
//
// "make test" runs one test per main feature. Most other tests begin with tier.Extended, and run in
// "make e2e". Most tests that take more than 20 s begin with tier.LongOnly, and run only in "make e2e-long".
//
// Tests run in parallel, except those that assert a tight real time limit: see schedule_test.go. A
// test whose labs are all in subtests runs alone, unless it calls t.Parallel itself.
//
// These environment variables change a run:
//
//	E2E_ROUNDS  how often tests repeat their fault
//	E2E_SETS    how many random groups TestExplainPredictsThePromotedReplica tries
//	E2E_SEED    the seed of those groups
//	E2E_NEWER   the path of a newer server, for the tests of upgrades
//	E2E_SERVERS the path of bin/servers, for the tests that mix Redis and Valkey
//	E2E_RACE    if set, sentineld and sentinelctl are built with the race detector
package e2e

// Package failover decides the next step for a group. [Next] evaluates an ordered list of rules.
// [Ready] and [Explain] predict what those rules would do if the master failed now.
//
// Each child package answers one question:
//   - [observed]: what is known about the group?
//   - [lineage]: which instance has which data?
//   - [candidates]: which replica is promoted, and when?
//   - [topology]: which instances must be reconfigured?
//   - [fence]: which replicas do the master's writes depend on?
//
// All of these packages are pure. Their results depend only on the replicated state, the
// observations, the leader's memory and the current time.
package failover

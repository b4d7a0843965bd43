// Package failover decides what comes next about a group: one list of rules, asked in order ([Next]), and what they would do if the master died now ([Ready],
// [Explain]). The packages below it answer one question each: what is seen ([observed]), whose data is whose ([lineage]), who may be promoted
// ([candidates]), who is to follow whom ([topology]), and on whom a master's writes depend ([fence]). All of them are pure: functions of the state, the
// observations and the present moment.
package failover

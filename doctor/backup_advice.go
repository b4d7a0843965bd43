package doctor

import (
	"fmt"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// backupPlan collects the steps that back up instances, each by a method that works in the
// instance's current state.
type backupPlan struct {
	commands                          []string
	savedOnHost, loading, unreachable []string
	refusesStale                      bool
}

// add adds the backup of one instance: a command if the instance can produce an RDB file, and
// otherwise a note to copy its files from disk.
func (b *backupPlan) add(rep *reporter, w MasterView, in raftfsm.Instance) {
	switch o := w.Seen(in.Addr); {
	case o.Down, o.Info == nil && !w.isMaster(in):
		b.unreachable = append(b.unreachable, in.Addr.String())
	case o.LastReplyClass == detector.ReplyLoading, o.Info != nil && (o.Info.Loading || o.Info.AsyncLoading):
		b.loading = append(b.loading, in.Addr.String()) // both --rdb and BGSAVE fail with LOADING
	case w.isMaster(in) || o.Info.MasterLinkUp:
		file := fmt.Sprintf("%s-%d.rdb", in.Addr.Host, in.Addr.Port)
		b.commands = append(b.commands, rep.withValue(file).expand(in.Addr, "{redis-cli} --rdb {value}"))
	default: // a replica rejects --rdb while its link is down
		b.commands = append(b.commands, rep.expand(in.Addr, "{redis-cli} BGSAVE"))
		b.savedOnHost = append(b.savedOnHost, in.Addr.String())
		b.refusesStale = b.refusesStale || o.LastReplyClass == detector.ReplyMasterDown
	}
}

// advice returns the steps that have no command, as sentences to append to other advice. The result
// begins with ". ", or is empty.
func (b *backupPlan) advice() (s string) {
	if len(b.savedOnHost) > 0 {
		s += ". When BGSAVE has finished on " + text.JoinFirstFew(b.savedOnHost, ", ") +
			", copy the RDB file to another directory, because a resync overwrites it"
	}
	if b.refusesStale {
		s += ". If BGSAVE fails with MASTERDOWN, set replica-serve-stale-data to yes first"
	}
	if len(b.loading) > 0 {
		s += ". Redis cannot save while it is loading data, so copy the RDB and AOF files from the disk of " +
			text.JoinFirstFew(b.loading, ", ")
	}
	if len(b.unreachable) > 0 {
		s += ". Copy the RDB and AOF files from the disk of each unreachable instance: " +
			text.JoinFirstFew(b.unreachable, ", ")
	}
	return s
}

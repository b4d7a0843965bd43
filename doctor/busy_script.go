package doctor

import (
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// isRunningScript reports whether an instance currently replies BUSY.
func isRunningScript(o detector.Observation) bool { return o.Refusal == detector.ReplyBusy }

// adviseOnScript sets the advice of f, which is about an instance that is blocked by a script. The
// commands lose no data. The shutdown does, so it is only part of the advice.
func adviseOnScript(f *Finding, rep *reporter, w MasterView) {
	m, a := w.Master, f.Instance
	advice := "kill the script"
	if m.Options.Synchronous() && a == m.Address {
		advice += " on a direct connection, because the proxies cannot serve a busy master in synchronous mode"
	}
	commands := []string{"{redis-cli} SCRIPT KILL"}
	shutdown := "{redis-cli} SHUTDOWN NOSAVE"
	info := w.Seen(a).Info
	if info == nil || info.Release().HasRedis7Commands() {
		advice += ". SCRIPT KILL stops EVAL, and FUNCTION KILL stops FCALL; the other command has no effect"
		commands = append(commands, "{redis-cli} FUNCTION KILL")
		// Without NOW, the server waits for lagging replicas, and never finishes that wait during a script.
		shutdown += " NOW"
	}
	if m.Options.AuthUser != "" {
		advice += ". If the default user may not run the command, add --user and the name of an administrator"
	}
	advice += ". If the reply is UNKILLABLE, the script has already written, and only a shutdown stops it"
	if mayFailOver(w, a) {
		advice += ". Let the failover finish first"
	}
	if info == nil {
		advice += ". Before Redis 7.0, omit NOW"
	}
	advice += ". The following command destroys the script's writes, and all data of this instance that is not " +
		"in its AOF or RDB file: " + rep.expand(a, shutdown)
	f.setAdvice(advice, rep.expandCommands(a, commands...)...)
	f.Brief = "kill the script, which works only if it has not written yet"
}

// mayFailOver reports whether a is the master, and no lasting condition is known to block its failover.
func mayFailOver(w MasterView, a raftfsm.Addr) bool {
	blockers := w.blockers()
	return a == w.Master.Address && !w.Master.PausedOrHeld() && len(w.Master.Replicas()) > 0 &&
		(len(blockers) == 0 || isTransient(blockers[0]))
}

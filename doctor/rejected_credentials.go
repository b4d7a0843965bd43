package doctor

import (
	"fmt"
	"slices"

	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// credentialSymptoms are the findings that a group gets if none of its instances accepts the nodes.
var credentialSymptoms = []string{
	"login_rejected", "no_promotable", "failover_blocked", "replication_down", "sync_no_member", "service_unknown",
}

// maxNamesInCommand limits the master names in one command, in bytes, so that it fits the screen.
const maxNamesInCommand = 480

// explainByCredentials adds a common cause for the groups in which every instance rejects the nodes.
func (l *List) explainByCredentials(w ClusterView) {
	reported := map[raftfsm.Addr]bool{}
	for _, f := range l.Findings {
		if f.Code == "login_rejected" || f.Code == "tls_refused" {
			reported[f.Instance] = f.Code == "login_rejected"
		}
	}
	var names []string
	affected, instances := map[string]bool{}, 0
	for m := range w.State.Masters() {
		accepts := func(in raftfsm.Instance) bool {
			rejects, listed := reported[in.Addr]
			seen := w.Seen(in.Addr)
			return !rejects && (listed || !seen.AuthRejected || seen.TLSError != "")
		}
		if !slices.ContainsFunc(m.Instances, accepts) {
			names, affected[m.Name], instances = append(names, m.Name), true, instances+len(m.Instances)
		}
	}
	if instances < 2 {
		return
	}
	cause := Finding{
		Code: causeCredentials, Masters: names, Effect: effectRejected, Why: Catalogue["login_rejected"].Why,
		Text: fmt.Sprintf("all %d instances of %s %s reject sentineld's password, which prevents failovers",
			instances, plural(len(names), "master", "masters"), text.JoinFirstFew(names, ", ")),
		Advice: "if the password was changed in Redis, give the nodes the new one with this command, " +
			"which prompts for it",
	}
	command, covered := setPasswordCommand(names, w.Platform)
	if cause.Commands = []string{command}; covered < len(names) {
		cause.Advice += fmt.Sprintf(". It covers %s, and this finding then shows the command for the next ones",
			text.Count(covered, "master"))
	}
	l.addCommonCause(cause, func(f *Finding) bool {
		return affected[f.Subject.Master] && slices.Contains(credentialSymptoms, f.Code)
	})
}

// setPasswordCommand returns one command that sets auth-pass, and how many of the masters it covers. The
// container image has no shell for a loop.
func setPasswordCommand(masters []string, platform Platform) (command string, covered int) {
	if len(masters) == 1 || platform != OnHost {
		return "sentinelctl set " + text.Args(masters[0], "auth-pass=-"), 1
	}
	for size := 0; covered < len(masters) && size < maxNamesInCommand; covered++ {
		size += len(masters[covered]) + 1
	}
	return `bash -c 'IFS= read -rsp "Password: " p; for m; do sentinelctl set -- "$m" auth-pass=- <<<"$p"; done' - ` +
		shellJoin(masters[:covered]...), covered
}

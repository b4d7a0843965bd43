package doctor

import (
	"time"

	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// checkRotations reports the unfinished password rotations of a master in one finding. The message has the fix,
// because status prints no advice for a warning.
func checkRotations(rep *reporter, w MasterView) {
	var users []string
	for _, r := range w.State.Rotations(w.Master.Name) {
		users = append(users, raftfsm.QuoteUserName(r.User)+" (since "+formatDate(time.UnixMilli(r.SinceMs))+")")
	}
	if len(users) > 0 {
		rep.add("rotation_unfinished", "the password rotation of Redis user %s is not finished; "+
			"to remove the old password, repeat rotate-password with --finish", text.JoinFirstFew(users, ", "))
	}
}

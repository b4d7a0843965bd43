package failover_test

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// This file interrupts the rounds of user replication. A request is a command to an instance, a commit, or a
// confirmation of the leadership.

// These events interrupt the next round that makes at least N requests.
const (
	userRequestLost    = "request N of a user round will be lost"
	userReplyLost      = "the reply to request N of a user round will be lost"
	userLeaderRestarts = "the leader will restart before request N of a user round"
	// The new leader runs a round, and then the former leader continues its own.
	userLeaderDeposed = "the leader will be deposed before request N of a user round"
)

var userFaultKinds = []string{userRequestLost, userReplyLost, userLeaderRestarts, userLeaderDeposed}

var errUserTermEnded = errors.New("the node is no longer the leader")

// userFault is one of the [userFaultKinds], at the request with the given number. The first request has number 1.
type userFault struct {
	kind    string
	request int
}

// event returns the line that schedules the fault.
func (f userFault) event() string { return strings.Replace(f.kind, "N", fmt.Sprint(f.request), 1) }

func userFaultEvents() (all []event) {
	for _, kind := range userFaultKinds {
		all = append(all, event{form(kind), func(c *cluster, w eventArgs) {
			c.users.fault = &userFault{kind, int(w.number(0))}
		}})
	}
	return all
}

// userFault draws a fault. Most rounds are short, so it prefers early requests.
func (d dice) userFault() userFault {
	const maxRequestsPerInstance = 12
	limit := len(d.instances) * (1 + d.IntN(maxRequestsPerInstance))
	return userFault{d.pick(userFaultKinds...), 1 + d.IntN(limit)}
}

// request performs the next request of a round, and plays the fault that is scheduled for it.
func (t *userTerm) request(name string, perform func() error) error {
	if t.hasCrashed {
		return errUserTermEnded
	}
	t.requests++
	c, fault := t.c, t.c.users.fault
	if fault == nil || fault.request != t.requests {
		return perform()
	}
	c.users.fault, t.wasInterrupted = nil, true
	switch fault.kind {
	case userRequestLost:
		c.logf("%s is lost", name)
		return os.ErrDeadlineExceeded
	case userReplyLost:
		_ = perform() // The leader does not learn the result.
		c.logf("the reply to %s is lost", name)
		return os.ErrDeadlineExceeded
	case userLeaderRestarts:
		c.logf("the leader restarts before %s", name)
		t.hasCrashed = true
		c.elect()
		t.node.restart(c.now)
		return errUserTermEnded
	default:
		c.logf("the leader is deposed before %s", name)
		c.elect()
		if t.hasEnded() && c.canLead(c.leader) {
			c.runUserRound()
		}
		return perform()
	}
}

// TestInterruptedUserRounds plays every fault at every request of some busy rounds.
func TestInterruptedUserRounds(t *testing.T) {
	tier.Extended(t)
	enable := []string{"an operator sets replicate-users to yes", "2s later"}
	revoke := []string{"user app is deleted on master", "user web has its passwords replaced on master"}
	for _, test := range []struct {
		name          string
		before, after []string
	}{
		{"import", revoke, enable},
		{"revocation", enable, revoke},
		{"revocation on a replica", enable, []string{"user app is deleted on master", "user web is deleted on B"}},
		{"switchover", slices.Concat(enable, revoke), []string{"an operator requests a switchover"}},
		{
			"rejected rules",
			slices.Concat(enable, revoke),
			[]string{"B rejects the rules of a module", "user web gets the rules of a module on master"},
		},
		{
			"restart with an outdated file",
			slices.Concat([]string{"A cannot save its users"}, enable, revoke, []string{
				"the nodes move to a new password of user nodes", "user default is disabled on master", "2s later",
			}),
			[]string{"A restarts"},
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			for _, kind := range userFaultKinds {
				fault := userFault{kind, 1}
				for playUserFault(t, test.before, fault, test.after) {
					fault.request++
				}
				if fault.request == 1 {
					t.Errorf("%s: no round was interrupted", kind)
				}
			}
		})
	}
}

// playUserFault schedules a fault between two lists of events, and checks the users afterwards. It reports
// whether a round was long enough for the fault to occur.
func playUserFault(t *testing.T, before []string, fault userFault, after []string) (occurred bool) {
	c := group(t, nil, "A master, 1000 keys, AOF\nB replica, AOF")
	defer func() {
		if t.Failed() {
			t.Logf("%s:\n%s", fault.event(), c.named(c.log.String()))
		}
	}()
	for _, line := range slices.Concat([]string{setUpUsers}, before, []string{fault.event()}, after) {
		c.play(line)
	}
	c.play("2s later")
	occurred = c.users.fault == nil
	c.checkUsersConverge()
	if c.master().RedisUsers.Users.Rules("app") != "" {
		t.Fatal("the deletion of user app is lost")
	}
	return occurred
}

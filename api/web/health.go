package web

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/proxy"
)

// Check is a liveness check for one component of the node.
type Check struct {
	Name string
	// Run returns an error if the component is unhealthy. It may hang if the component does.
	Run func() error
}

// runCheck runs a check and returns its result, or an error after checkTimeout. A check that times
// out keeps running. Concurrent callers share one run, so a hung component costs only one
// goroutine.
func (s *Server) runCheck(c Check) error {
	limit := time.NewTimer(checkTimeout)
	defer limit.Stop()
	select {
	case r := <-s.runningChecks.DoChan(c.Name, func() (any, error) { return nil, c.Run() }):
		return r.Err
	case <-limit.C:
		return fmt.Errorf("no response within %v", checkTimeout)
	}
}

// checkResult is the result of a named check. A nil err means that it passed.
type checkResult struct {
	name string
	err  error
}

// checkNodeLocks hangs if the node's own locks are stuck, and otherwise returns nil.
func (s *Server) checkNodeLocks() error {
	s.o.Node.Status()
	_, _, _ = s.o.Node.Local()
	return nil
}

// runLivenessChecks runs all liveness checks in order. The first result is that of checkNodeLocks.
func (s *Server) runLivenessChecks() []checkResult {
	out := make([]checkResult, 0, len(s.livenessChecks)+2)
	for _, c := range s.livenessChecks {
		out = append(out, checkResult{c.Name, s.runCheck(c)})
	}
	return out
}

// Alive returns an error that lists the failed liveness checks, or nil if all pass. Each check
// takes at most a second.
func (s *Server) Alive() error {
	var errs []error
	for _, f := range s.runLivenessChecks() {
		if f.err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", f.name, f.err))
		}
	}
	return errors.Join(errs...)
}

// livez reports whether the process works. It does not depend on the cluster, because restarting
// this process would not fix the cluster.
func (s *Server) livez(w http.ResponseWriter, r *http.Request) {
	writeCheckResults(w, r, s.runLivenessChecks())
}

// readyz reports whether this node can serve as a member. The node must be alive, have a state that
// it can serve and that is not far behind, and be in contact with a leader. Unless it is an
// observer, it must also be a voter and have tried to probe every instance. Its proxies must be
// listening. A dead master does not count, because it would remove every node from its load
// balancers, but a broken link to a live master does; see [brokenLinks.check].
func (s *Server) readyz(w http.ResponseWriter, r *http.Request) {
	all, proxiesErr := requestedProxies(r, s.o.Proxies)
	found := s.runLivenessChecks()
	if found[0].err == nil { // Otherwise these calls would hang.
		st, _, err := s.o.Node.Local()
		status := s.o.Node.Status()
		found = append(found, checkResult{"state", err}, checkResult{"leader", CheckLeaderContact(status)},
			checkResult{"member", checkMember(status)})
		if err == nil && s.o.CountUnprobed != nil {
			found = append(found, checkResult{"instances", checkAllProbed(s.o.CountUnprobed(st))})
		}
		if err == nil && s.links != nil {
			found = append(found, checkResult{"masters", s.links.check(r.Context(), st, all)})
		}
	}
	if s.o.Proxies != nil {
		found = append(found, checkResult{"proxies", proxiesErr})
	}
	writeCheckResults(w, r, found)
}

// proxyz reports whether load balancers can send clients to this node's proxies. The node must be
// alive, have a state that it can serve, and have at least one proxy; all proxies must be
// listening. It requires a leader only if no proxy has a target, because the last known master may
// be healthy even when the cluster has no majority. In synchronous mode, the proxies must also be
// able to release replies; see [withoutSharedStalls] for the exceptions. A broken link to a master
// counts as in readyz.
func (s *Server) proxyz(w http.ResponseWriter, r *http.Request) {
	found := s.runLivenessChecks()
	all, proxiesErr := requestedProxies(r, s.o.Proxies)
	if len(all) == 0 && proxiesErr == nil {
		proxiesErr = errors.New("this node has no proxies")
	}
	found = append(found, checkResult{"proxies", proxiesErr})
	if found[0].err == nil { // Otherwise these calls would hang.
		st, _, err := s.o.Node.Local()
		found = append(found, checkResult{"state", err})
		if !slices.ContainsFunc(all, func(p proxy.Status) bool { return p.HasTarget }) {
			found = append(found, checkResult{"leader", CheckLeaderContact(s.o.Node.Status())})
		}
		if err == nil && s.links != nil {
			found = append(found, checkResult{"masters", s.links.check(r.Context(), st, all)})
		}
		all = withoutSharedStalls(all, CheckLeaderContact(s.o.Node.Status()) == nil)
		found = append(found, checkResult{"replies", checkRepliesReleased(all)})
	}
	writeCheckResults(w, r, found)
}

// requestedProxies returns the proxies that a health check covers: those of the master in the parameter
// "master", or else all. It also returns an error if one is not listening, or if that master has none. list may
// be nil.
func requestedProxies(r *http.Request, list func() []proxy.Status) ([]proxy.Status, error) {
	var all []proxy.Status
	if list != nil {
		all = list()
	}
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil { // The parameter that was dropped may be the master.
		return nil, fmt.Errorf("invalid query: %w; percent-encode the master's name", err)
	}
	if names, given := query["master"]; given {
		if len(names) > 1 {
			return nil, fmt.Errorf("master is given %d times; use one check for each master", len(names))
		}
		all = slices.DeleteFunc(slices.Clone(all), func(p proxy.Status) bool { return p.Name != names[0] })
		if len(all) == 0 {
			return nil, fmt.Errorf("there is no proxy for master %q; check the name, or add a proxy", names[0])
		}
	}
	return all, checkProxiesListening(all)
}

// isServing reports whether a proxy has an instance for new clients, and can release its replies.
func isServing(p proxy.Status) bool { return p.HasTarget && p.SyncError == "" }

// withoutSharedStalls returns the proxies whose stall makes a node unhealthy. A stall may affect every node.
// It is therefore ignored while the node serves another master, whose clients would lose all nodes. If the
// node has a leader, it is also ignored during a failover, when a load balancer has no better choice.
func withoutSharedStalls(all []proxy.Status, hasLeader bool) []proxy.Status {
	var out []proxy.Status
	for _, p := range all {
		servesOther := slices.ContainsFunc(all, func(other proxy.Status) bool {
			return other.Name != p.Name && isServing(other)
		})
		if (p.HasTarget || !hasLeader) && !servesOther {
			out = append(out, p)
		}
	}
	return out
}

// checkRepliesReleased returns an error that lists the proxies that cannot release the replies of a
// master in synchronous mode, or nil if there are none.
func checkRepliesReleased(all []proxy.Status) error {
	var errs []error
	for _, p := range all {
		if p.SyncError != "" {
			errs = append(errs, fmt.Errorf("the proxy for %s on port %s cannot release replies: %s", p.Name,
				p.Address(), p.SyncError))
		}
	}
	return errors.Join(errs...)
}

// checkProxiesListening returns an error that lists the proxies whose port is not open, or nil if
// there are none.
func checkProxiesListening(all []proxy.Status) error {
	var errs []error
	for _, p := range all {
		if p.ListenError != "" {
			errs = append(errs, fmt.Errorf("the proxy for %s is not listening: %s", p.Name, p.ListenError))
		}
	}
	return errors.Join(errs...)
}

// CheckLeaderContact returns nil if the node is the leader or is in contact with one, and otherwise
// an error with the reason.
func CheckLeaderContact(status api.NodeStatus) error {
	switch {
	case status.Role == api.RoleLeader:
		return nil
	case status.Waiting != "":
		return fmt.Errorf("no cluster yet: %s", status.Waiting)
	case status.LastContact < 0:
		return errors.New("no contact with a leader since startup")
	case status.LeaderID == "", status.LastContact > maxLeaderContactAge:
		return fmt.Errorf("no contact with a leader for %v", status.LastContact.Round(100*time.Millisecond))
	}
	return nil
}

// maxApplyLag is how many committed entries a ready node may have left to apply.
const maxApplyLag = 64

// checkMember returns an error if the node is still joining, is far behind in applying entries, or
// cannot append to its log.
func checkMember(status api.NodeStatus) error {
	switch {
	case status.Role == "joining":
		return errors.New("this node is not a voter yet")
	case status.CommitIndex > status.AppliedIndex+maxApplyLag:
		return fmt.Errorf("this node has %d log entries left to apply", status.CommitIndex-status.AppliedIndex)
	case status.AppliedIndex > status.CommitIndex && !status.Loading:
		return errors.New(
			"this node cannot append the leader's entries to its log; it serves requests from the leader's state",
		)
	}
	return nil
}

// checkAllProbed fails the readiness check if left, the number of Redis instances that this node
// has not tried to probe since it started, is positive.
func checkAllProbed(left int) error {
	if left > 0 {
		return fmt.Errorf("this node has not probed %d instances since it started", left)
	}
	return nil
}

// writeCheckResults responds with 200 and "ok", or with 503 and the failed checks. With ?verbose,
// it also lists the checks that passed.
func writeCheckResults(w http.ResponseWriter, r *http.Request, found []checkResult) {
	_, verbose := r.URL.Query()["verbose"]
	code, text := http.StatusOK, ""
	for _, f := range found {
		if f.err != nil {
			code = http.StatusServiceUnavailable
			text += fmt.Sprintf("[-] %s: %v\n", f.name, f.err)
		} else if verbose {
			text += fmt.Sprintf("[+] %s: ok\n", f.name)
		}
	}
	if code == http.StatusOK {
		text += "ok\n"
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(code)
	_, _ = w.Write([]byte(text))
}

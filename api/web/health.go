package web

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/proxy"
)

// Check finds out whether a part of the node still works.
type Check struct {
	Name string
	// Ask returns what is wrong. It may hang where the part does.
	Ask func() error
}

// runCheck asks a part, or waits for the answer to a question under way: a part that hangs costs one goroutine however often it is asked.
func (s *Server) runCheck(c Check) error {
	limit := time.NewTimer(checkTimeout)
	defer limit.Stop()
	select {
	case r := <-s.runningChecks.DoChan(c.Name, func() (any, error) { return nil, c.Ask() }):
		return r.Err
	case <-limit.C:
		return fmt.Errorf("no response within %v", checkTimeout)
	}
}

// checkResult is what a check found; nil err: nothing wrong.
type checkResult struct {
	name string
	err  error
}

// checkNodeLocks hangs where the node's own locks hang.
func (s *Server) checkNodeLocks() error {
	s.o.Node.Status()
	_, _, _ = s.o.Node.Local()
	return nil
}

// runLivenessChecks asks every part.
func (s *Server) runLivenessChecks() []checkResult {
	out := make([]checkResult, 0, len(s.livenessChecks)+2)
	for _, c := range s.livenessChecks {
		out = append(out, checkResult{c.Name, s.runCheck(c)})
	}
	return out
}

// Alive returns which parts do not answer; nil where all do. It takes a second at most.
func (s *Server) Alive() error {
	var errs []error
	for _, f := range s.runLivenessChecks() {
		if f.err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", f.name, f.err))
		}
	}
	return errors.Join(errs...)
}

// livez reports whether the process works. It does not depend on the cluster, which a restart of this process would not help.
func (s *Server) livez(w http.ResponseWriter, r *http.Request) {
	writeCheckResults(w, r, s.runLivenessChecks())
}

// readyz reports whether this node can serve as a member: it works, it may answer from its state, which is not far behind, it hears a
// leader, and it votes and has begun to probe unless it is an observer. The results of its probes do not count: one dead Redis would
// take every node out of its balancers.
func (s *Server) readyz(w http.ResponseWriter, r *http.Request) {
	found := s.runLivenessChecks()
	if found[0].err == nil { // otherwise the node would hang
		st, _, err := s.o.Node.Local()
		status := s.o.Node.Status()
		found = append(found, checkResult{"state", err}, checkResult{"leader", HearsLeader(status)}, checkResult{"member", checkMember(status)})
		if err == nil && s.o.Untried != nil {
			found = append(found, checkResult{"instances", checkAllProbed(s.o.Untried(st))})
		}
	}
	if s.o.Proxies != nil {
		found = append(found, checkResult{"proxies", checkProxiesListening(s.o.Proxies())})
	}
	writeCheckResults(w, r, found)
}

// proxyz reports whether balancers can send clients to this node's proxies: they lead rightly as far as the node knows. Without a majority the last known
// master may be healthy, so that no leader is wanted while any proxy leads somewhere.
func (s *Server) proxyz(w http.ResponseWriter, r *http.Request) {
	found := s.runLivenessChecks()
	var all []proxy.Status
	if s.o.Proxies != nil {
		all = s.o.Proxies()
	}
	if len(all) == 0 {
		found = append(found, checkResult{"proxies", errors.New("this node has no proxies")})
	} else {
		found = append(found, checkResult{"proxies", checkProxiesListening(all)})
	}
	if found[0].err == nil { // otherwise the node would hang
		_, _, err := s.o.Node.Local()
		found = append(found, checkResult{"state", err})
		if !slices.ContainsFunc(all, func(p proxy.Status) bool { return p.Leads }) {
			found = append(found, checkResult{"leader", HearsLeader(s.o.Node.Status())})
		}
	}
	writeCheckResults(w, r, found)
}

// checkProxiesListening returns which proxies have no port.
func checkProxiesListening(all []proxy.Status) error {
	var errs []error
	for _, p := range all {
		if p.Fault != "" {
			errs = append(errs, fmt.Errorf("the proxy for %s is not listening: %s", p.Name, p.Fault))
		}
	}
	return errors.Join(errs...)
}

// HearsLeader returns why a node is cut off; nil where it leads or hears a leader.
func HearsLeader(status api.NodeStatus) error {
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

// maxApplyLag is how many committed entries a node that takes part may have yet to apply.
const maxApplyLag = 64

func checkMember(status api.NodeStatus) error {
	switch {
	case status.Role == "joining":
		return errors.New("this node is not a voter yet")
	case status.CommitIndex > status.AppliedIndex+maxApplyLag:
		return fmt.Errorf("this node has %d log entries left to apply", status.CommitIndex-status.AppliedIndex)
	case status.AppliedIndex > status.CommitIndex:
		return errors.New("this node cannot append the leader's entries to its log; it serves requests from the leader's state")
	}
	return nil
}

func checkAllProbed(left int) error {
	if left > 0 {
		return fmt.Errorf("this node has not probed %d instances since it started", left)
	}
	return nil
}

// writeCheckResults answers ok, or what is wrong; with ?verbose every finding.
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

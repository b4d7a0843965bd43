package executor

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// resolveInterval is how often every host name is looked up. The names of a group are also
	// looked up whenever the group changes.
	resolveInterval = 10 * time.Second
	// resolveCacheTime is how long the result of a lookup, or its failure, is reused.
	resolveCacheTime = time.Second
	// resolveTimeout limits one lookup, and resolveParallel limits the number of concurrent
	// lookups.
	resolveTimeout  = 2 * time.Second
	resolveParallel = 16
	// urgentTimeout limits an optional lookup or dial while clients may be waiting.
	urgentTimeout = 300 * time.Millisecond
)

// resolver keeps the committed IP addresses of host names up to date during one leadership. Clients
// are given these addresses, but the instances are dialled by name. A name that does not resolve
// keeps its last address.
type resolver struct {
	d         *duties
	seenIndex uint64 // index of the last state that was examined

	mu      sync.Mutex
	answers map[string]answer
}

// answer is the cached result of a lookup. It has no IP addresses if the lookup failed.
type answer struct {
	at  time.Time
	ips []string
}

// runResolver resolves host names after each change of the state and at every resolveInterval,
// until ctx is done.
func (d *duties) runResolver(ctx context.Context) {
	r := &resolver{d: d, answers: map[string]answer{}}
	tick := time.NewTicker(resolveInterval)
	defer tick.Stop()
	for all := true; ctx.Err() == nil; {
		changed := d.e.o.Cluster.Changed()
		r.resolveGroups(ctx, all)
		select {
		case <-ctx.Done():
		case <-changed:
			all = false
		case <-tick.C:
			all = true
		}
	}
}

// resolveGroups looks up the host names of the changed groups, or of all groups, commits the
// addresses that differ, and waits for both.
func (r *resolver) resolveGroups(ctx context.Context, all bool) {
	st := r.d.e.o.Cluster.State()
	hosts := map[string][]string{}
	note := func(m *raftfsm.Master) {
		for _, in := range m.Instances {
			if masters := hosts[in.Addr.Host]; in.Addr.IsHostname() &&
				(len(masters) == 0 || masters[len(masters)-1] != m.Name) {
				hosts[in.Addr.Host] = append(masters, m.Name)
			}
		}
	}
	if all || st.Index() < r.seenIndex {
		for m := range st.Masters() {
			note(m)
		}
		r.pruneAnswers(hosts)
	} else {
		for name := range st.ChangedSince(r.seenIndex) {
			if m, ok := st.Master(name); ok {
				note(m)
			}
		}
	}
	r.seenIndex = st.Index()
	var each errgroup.Group
	each.SetLimit(resolveParallel)
	for host, masters := range hosts {
		each.Go(func() error {
			if ips := r.lookUp(ctx, host); len(ips) > 0 {
				for _, name := range masters {
					r.commit(ctx, name, host, ips)
				}
			}
			return nil
		})
	}
	_ = each.Wait() // the goroutines log their own failures
}

// pruneAnswers drops the cached answers for all hosts that are not in hosts.
func (r *resolver) pruneAnswers(hosts map[string][]string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for host := range r.answers {
		if _, ok := hosts[host]; !ok {
			delete(r.answers, host)
		}
	}
}

// lookUp returns the usable IP addresses of a host in order of preference, from the cache if
// possible. It returns none if the lookup fails.
func (r *resolver) lookUp(ctx context.Context, host string) []string {
	r.mu.Lock()
	last, asked := r.answers[host]
	r.mu.Unlock()
	if asked && time.Since(last.at) < resolveCacheTime {
		return last.ips
	}
	limit, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	found, err := r.d.e.o.LookupHost(limit, host)
	if ctx.Err() != nil {
		return nil
	}
	ips := usableIPs(found, excludesLoopback(host, r.d.e.o.Cluster.State()))
	switch failed := asked && len(last.ips) == 0; {
	case len(ips) == 0 && !failed:
		r.d.e.o.Log.Warn(
			"host name does not resolve to an address that clients can use; keeping the last known address", "host",
			host, "answers", found, "error", err,
		)
	case len(ips) > 0 && failed:
		r.d.e.o.Log.Info("host name resolved again", "host", host)
	}
	r.mu.Lock()
	r.answers[host] = answer{at: time.Now(), ips: ips}
	r.mu.Unlock()
	return ips
}

// usableIPs returns the addresses from a lookup that can be given to a client, in their original
// order. It omits loopback addresses if noLoopback is set.
func usableIPs(found []string, noLoopback bool) []string {
	var out []string
	for _, text := range found {
		a, err := netip.ParseAddr(text)
		if ip := a.Unmap(); err == nil && raftfsm.IsIP(ip.String()) && !(noLoopback && ip.IsLoopback()) {
			out = append(out, ip.String())
		}
	}
	return out
}

// excludesLoopback reports whether loopback addresses must be ignored for a host name. A machine's
// hosts file often maps its own name to 127.0.1.1, which is useless to the other machines of the
// cluster. Loopback is accepted for a loopback name, or if all nodes are on loopback.
func excludesLoopback(host string, st *raftfsm.State) bool {
	return !raftfsm.Addr{Host: host}.IsLoopback() && slices.ContainsFunc(st.Servers(), func(s raftfsm.Server) bool {
		at, err := raftfsm.ParseAddr(s.Address)
		return err != nil || !at.IsLoopback()
	})
}

// replacementIP returns the address from ips, which must not be empty, that should replace the
// committed one, or "" to keep it. A committed address stays while it is in ips, and a routable
// address is never replaced by a loopback address.
func replacementIP(committed string, ips []string) string {
	if slices.Contains(ips, committed) {
		return ""
	}
	if committed == "" || (raftfsm.Addr{Host: committed}).IsLoopback() {
		return ips[0]
	}
	i := slices.IndexFunc(ips, func(ip string) bool { return !raftfsm.Addr{Host: ip}.IsLoopback() })
	if i < 0 {
		return ""
	}
	return ips[i]
}

// commit updates the committed IP addresses of the group's instances on one host, and only logs a
// failure. An instance keeps its address as long as the host still resolves to it. Otherwise commit
// prefers an address at which the instance responds: see [duties.respondingIPs].
func (r *resolver) commit(ctx context.Context, name, host string, ips []string) {
	m, ok := r.d.e.o.Cluster.State().Master(name)
	if !ok {
		return
	}
	var hosts []*raftlogv1.ResolvedHost
	for _, in := range m.Instances {
		if in.Addr.Host != host {
			continue
		}
		if replacementIP(in.IP, ips) == "" {
			continue
		}
		if ip := replacementIP(in.IP, r.d.respondingIPs(ctx, m, in.Addr, ips)); ip != "" {
			hosts = append(hosts, &raftlogv1.ResolvedHost{Address: in.Addr.Proto(), Ip: ip})
		}
	}
	if len(hosts) == 0 {
		return
	}
	if _, err := r.d.leader.Propose(ctx, resolveCommand(name, m.Generation, hosts)); err != nil {
		// The group or the leader has changed, and either change causes another lookup.
		r.d.e.o.Log.Info("address of a host name not committed", "master", name, "host", host, "ip",
			hosts[0].GetIp(), "error", err)
		return
	}
	r.d.e.o.Log.Info("address of a host name committed", "master", name, "host", host, "ip", hosts[0].GetIp())
}

// resolveCommand returns the log command that records the IP addresses of a group's host names.
func resolveCommand(master string, generation uint64, hosts []*raftlogv1.ResolvedHost) *raftlogv1.Command {
	return &raftlogv1.Command{Op: &raftlogv1.Command_ResolveHosts{ResolveHosts: &raftlogv1.ResolveHosts{
		Master: master, Generation: generation, Hosts: hosts,
	}}}
}

// replicaOfAddr returns the address to use in a REPLICAOF command that points at instance a, which
// is normally a itself. If a is a host name, it is looked up first. If the name has several IP
// addresses and only some respond, the result is the first that responds, because Redis tries only
// one address of a name. The lookup and the dials may each take urgentTimeout.
//
// During a DNS outage, the result is the committed IP address. Redis resolves its master's name in
// its main thread, so a name would block the replica for as long as the outage lasts.
func (d *duties) replicaOfAddr(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr) raftfsm.Addr {
	if !a.IsHostname() {
		return a
	}
	if in, _ := m.Instance(a); d.e.o.UseKnownIP != nil && d.e.o.UseKnownIP(ctx, a.Host, in.IP) {
		return raftfsm.Addr{Host: in.IP, Port: a.Port}
	}
	limit, cancel := context.WithTimeout(ctx, urgentTimeout)
	defer cancel()
	found, _ := d.e.o.LookupHost(limit, a.Host) // if the lookup fails, the name is used
	ips := usableIPs(found, excludesLoopback(a.Host, d.e.o.Cluster.State()))
	if some := d.respondingIPs(ctx, m, a, ips); len(some) < len(ips) {
		return raftfsm.Addr{Host: some[0], Port: a.Port}
	}
	return a
}

// respondingIPs dials the addresses in ips concurrently, for up to urgentTimeout in a LAN, and returns
// those at which the instance responds. It returns all of them if there is only one, or if none
// responds.
func (d *duties) respondingIPs(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr, ips []string) []string {
	if len(ips) < 2 {
		return ips
	}
	ctx, cancel := context.WithTimeout(ctx, d.e.timeoutFor(a, urgentTimeout))
	defer cancel()
	answers := make([]bool, len(ips))
	var each sync.WaitGroup
	for i, ip := range ips {
		each.Go(func() {
			c, err := d.leader.Dial(ctx, m, raftfsm.Addr{Host: ip, Port: a.Port})
			if err == nil {
				_ = c.Close()
			}
			switch redisconn.CauseOf(err) {
			case raftfsm.CauseRefused, raftfsm.CauseUnreachable, raftfsm.CauseTimeout:
			default:
				// any other result, even a certificate for another name, shows that it responds
				answers[i] = true
			}
		})
	}
	each.Wait()
	var out []string
	for i, ip := range ips {
		if answers[i] {
			out = append(out, ip)
		}
	}
	if len(out) == 0 {
		return ips
	}
	return out
}

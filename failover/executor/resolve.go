package executor

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/raftsentinel/raftsentinel/internal/redisconn"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// resolveInterval is how often every host name is looked up. The names of a group that changes are looked up then, too.
	resolveInterval = 10 * time.Second
	// resolveCacheTime is how long an answer, or that there was none, serves again.
	resolveCacheTime = time.Second
	// resolveTimeout bounds one look-up, resolveParallel how many are under way.
	resolveTimeout  = 2 * time.Second
	resolveParallel = 16
)

// resolver keeps the committed IP addresses of host names true, in one leadership. Clients are given those; the instances
// themselves are dialled by name. A name that cannot be resolved keeps the address that it has.
type resolver struct {
	d         *duties
	seenIndex uint64 // index of the state last looked at

	mu      sync.Mutex
	answers map[string]answer
}

// answer is what looking a host name up gave: no IP where it failed.
type answer struct {
	at  time.Time
	ips []string
}

// runResolver runs until ctx ends.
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

// resolveGroups looks up the host names of the groups that changed, or of all, and commits what differs.
func (r *resolver) resolveGroups(ctx context.Context, all bool) {
	st := r.d.e.o.Cluster.State()
	if st.CheckLevel(resolveCommand("", 0, nil)) != nil {
		return
	}
	hosts := map[string][]string{}
	note := func(m *raftfsm.Master) {
		for _, in := range m.Instances {
			if masters := hosts[in.Addr.Host]; in.Addr.IsName() && (len(masters) == 0 || masters[len(masters)-1] != m.Name) {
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
	_ = each.Wait() // each says for itself what failed
}

// pruneAnswers drops the answers of hosts that no group has any more.
func (r *resolver) pruneAnswers(hosts map[string][]string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for host := range r.answers {
		if _, ok := hosts[host]; !ok {
			delete(r.answers, host)
		}
	}
}

// lookUp gives the IP addresses of a host, the preferred first; none where there is no answer.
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
		r.d.e.o.Log.Warn("host name does not resolve to an address that clients can use; keeping the last known address", "host", host, "answers", found, "error", err)
	case len(ips) > 0 && failed:
		r.d.e.o.Log.Info("host name resolved again", "host", host)
	}
	r.mu.Lock()
	r.answers[host] = answer{at: time.Now(), ips: ips}
	r.mu.Unlock()
	return ips
}

// usableIPs returns the addresses of an answer that a client can be given, in the resolver's order. A foreign name has no loopback
// address.
func usableIPs(found []string, foreign bool) []string {
	var out []string
	for _, text := range found {
		a, err := netip.ParseAddr(text)
		if ip := a.Unmap(); err == nil && raftfsm.IsIP(ip.String()) && !(foreign && ip.IsLoopback()) {
			out = append(out, ip.String())
		}
	}
	return out
}

// excludesLoopback reports whether a loopback address is no answer for a name: on the machine that bears it, hosts files often give
// one (127.0.1.1), which means nothing to the other machines of the cluster.
func excludesLoopback(host string, st *raftfsm.State) bool {
	return !raftfsm.Addr{Host: host}.IsLoopback() && slices.ContainsFunc(st.Servers(), func(s raftfsm.Server) bool {
		at, err := raftfsm.ParseAddr(s.Address)
		return err != nil || !at.IsLoopback()
	})
}

// replacementIP returns the address to commit in the place of one; "" for none. One that all machines can reach gives way to no loopback.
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

// commit makes the group know what a host of it has as its address. One that it has already stays while the host still has it.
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
	if _, err := r.d.propose(ctx, resolveCommand(name, m.Generation, hosts)); err != nil {
		// The group has changed, or leadership has: either is looked at again.
		r.d.e.o.Log.Info("address of a host name not committed", "master", name, "host", host, "ip", hosts[0].GetIp(), "error", err)
		return
	}
	r.d.e.o.Log.Info("address of a host name committed", "master", name, "host", host, "ip", hosts[0].GetIp())
}

func resolveCommand(master string, generation uint64, hosts []*raftlogv1.ResolvedHost) *raftlogv1.Command {
	return &raftlogv1.Command{Op: &raftlogv1.Command_ResolveHosts{ResolveHosts: &raftlogv1.ResolveHosts{
		Master: master, Generation: generation, Hosts: hosts,
	}}}
}

// replicaOfAddr returns the address by which replicas are told of an instance: its own, or, where that is a name with several addresses and not all of them answer,
// the first that does. Redis tries one address of a name only, and stays without a master where nobody listens there.
func (d *duties) replicaOfAddr(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr) raftfsm.Addr {
	if !a.IsName() {
		return a
	}
	limit, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	found, _ := d.e.o.LookupHost(limit, a.Host) // without an answer the name is all there is
	ips := usableIPs(found, excludesLoopback(a.Host, d.e.o.Cluster.State()))
	if some := d.respondingIPs(ctx, m, a, ips); len(some) < len(ips) {
		return raftfsm.Addr{Host: some[0], Port: a.Port}
	}
	return a
}

// respondingIPs returns those of the addresses of a host at which an instance answers; all where it answers at none, or there is no choice.
func (d *duties) respondingIPs(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr, ips []string) []string {
	if len(ips) < 2 {
		return ips
	}
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	answers := make([]bool, len(ips))
	var each sync.WaitGroup
	for i, ip := range ips {
		each.Go(func() {
			c, err := d.dial(ctx, m, raftfsm.Addr{Host: ip, Port: a.Port})
			if err == nil {
				_ = c.Close()
			}
			switch redisconn.CauseOf(err) {
			case raftfsm.CauseRefused, raftfsm.CauseUnreachable, raftfsm.CauseTimeout:
			default: // it speaks, if only to say that its certificate has the name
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

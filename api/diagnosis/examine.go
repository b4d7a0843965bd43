package diagnosis

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/api/message"
	"github.com/raftsentinel/raftsentinel/api/status"
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/doctor"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// reachTimeout limits one attempt to reach a port or to resolve a name. resolveTimeout limits
	// all lookups together.
	reachTimeout         = time.Second
	maxConcurrentLookups = 64
	resolveTimeout       = 2 * time.Second
	// maxUnreachable limits how many unreachable instances a node lists. That many fill a third of
	// the message size that gRPC clients accept.
	maxUnreachable = 10_000
)

// ExamineNode returns this node's examination of itself, of the other nodes' ports and of the
// instances. A diagnosis calls it on every node, so it also invalidates the cached findings, which
// makes the leader examine again.
func (s *Service) ExamineNode(
	ctx context.Context,
	req *sentinelv1.ExamineNodeRequest,
) (*sentinelv1.ExamineNodeResponse, error) {
	masters, _ := api.MastersNamed(s.node.State(), req.GetNames())
	s.cache.invalidate(masters)
	return s.examineSelf(ctx, req.GetNames()), nil
}

// examineSelf reports this node's configuration and disk, and the ports, host names and instances
// that it cannot reach. names restricts the masters; if it is empty, all are included.
func (s *Service) examineSelf(ctx context.Context, names []string) *sentinelv1.ExamineNodeResponse {
	askedAt := timestamppb.Now()
	st, self := s.node.State(), s.node.Status()
	out := &sentinelv1.ExamineNodeResponse{
		NodeId: self.NodeID, RaftId: self.RaftID, Version: s.version, MaxLevel: raftfsm.Level,
		Role:    status.RoleMessage(self),
		Loading: self.Loading, Waiting: self.Waiting, AskedAt: askedAt, Damaged: self.Integrity.IsDamaged(),
		// A node with a wrong state may not probe the instances that the other nodes know.
		Probes: s.fleet != nil && !self.Integrity.NeedsRepair(),
	}
	if self.LeaderID != "" {
		out.LeaderNodeId = st.NodeName(self.LeaderID)
	}
	// The error is ignored: this node may not know a new master yet.
	masters, _ := api.MastersNamed(st, names)
	if self.Integrity.NeedsRepair() {
		masters = nil
	}
	var wg sync.WaitGroup
	out.Config, out.Disk = configMessage(s.process.Config()), diskMessage(s.ownFiles(self).Disk)
	if !self.Integrity.HasStoppedRaft() {
		proxyPorts := announcedProxyPorts(out.GetConfig().GetProxies(), masters)
		wg.Go(func() { out.Ports = s.checkPorts(ctx, st, self.RaftID, proxyPorts) })
	}
	wg.Go(func() { out.Unresolved = s.unresolvedHosts(ctx, out.GetConfig().GetClusterPeers(), masters) })
	if !doctor.HasSentinelPort(st) && !self.Loading {
		out.GrpcClients = &sentinelv1.ClientExamination{Masters: s.api.MastersWithClients(st)}
	}
	out.FaultyProxies = s.api.FaultyProxies(masters)
	if out.GetProbes() {
		out.Braked = s.fleet.WithholdReason()
		out.Unreached, out.MoreUnreached = s.unreachableInstances(masters)
		for _, m := range masters {
			if o, _ := s.fleet.Observe(m.Address); !o.HasEvidence() {
				out.MastersUnjudged++
			}
		}
	}
	wg.Wait()
	out.AnsweredAt = timestamppb.Now()
	return out
}

// unresolvedHosts looks up the host names of the peers and of the masters' instances, and returns
// those that failed to resolve. Names that have not been tried within resolveTimeout are omitted.
func (s *Service) unresolvedHosts(
	ctx context.Context,
	peers []string,
	masters []*raftfsm.Master,
) []*sentinelv1.NameExamination {
	var all []*sentinelv1.NameExamination
	known := map[string]bool{}
	add := func(host, master string) {
		if _, err := netip.ParseAddr(host); err == nil || known[host] {
			return
		}
		known[host] = true
		all = append(all, &sentinelv1.NameExamination{Host: host, Master: master})
	}
	for _, p := range peers {
		if a, err := raftfsm.ParseAddr(p); err == nil {
			add(a.Host, "")
		}
	}
	for _, m := range masters {
		for _, in := range m.Instances {
			add(in.Addr.Host, m.Name)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	forEachParallel(maxConcurrentLookups, all, func(n *sentinelv1.NameExamination) {
		if ctx.Err() != nil {
			return // skip the rest; the slow names are reported
		}
		one, cancel := context.WithTimeout(ctx, reachTimeout)
		defer cancel()
		if _, err := net.DefaultResolver.LookupHost(one, n.GetHost()); err != nil {
			n.Error = err.Error()
		}
	})
	return slices.DeleteFunc(all, func(n *sentinelv1.NameExamination) bool { return n.GetError() == "" })
}

// forEachParallel calls do for every item, with at most limit calls at a time, and waits for all of
// them.
func forEachParallel[T any](limit int, items []T, do func(T)) {
	var g errgroup.Group
	g.SetLimit(limit)
	for _, item := range items {
		g.Go(func() error {
			do(item)
			return nil
		})
	}
	_ = g.Wait() // do returns no error
}

// unreachableInstances lists the instances that do not respond to this node's probes or reject its
// credentials. more is true if the list was truncated at maxUnreachable. s.fleet must not be nil.
func (s *Service) unreachableInstances(masters []*raftfsm.Master) (out []*sentinelv1.InstanceExamination, more bool) {
	for _, m := range masters {
		for _, in := range m.Instances {
			o, probed := s.fleet.Observe(in.Addr)
			reason := ""
			switch {
			case !probed: // the instance is new and will be probed soon
			case o.AuthRejected:
				reason = "it " + o.RejectionReason()
			case o.IsDownByTLS(), o.Down && o.CurrentCause() != raftfsm.CauseReboot &&
				// With the excluded causes, the instance does respond.
				(o.CurrentCause() != raftfsm.CauseError || o.LastReplyClass == detector.ReplyProtected):
				reason = o.DownReason()
			case o.LastAnyReply.IsZero() && (o.LatestCause != 0 || o.LocalError != ""):
				// Without a failure, the first probe has not finished yet.
				reason = "it has never responded"
			case o.UnresponsiveFor(time.Now()) > detector.UnresponsiveAfter:
				reason = "it has not responded for " + o.UnresponsiveFor(time.Now()).Truncate(time.Second).String()
			}
			if reason == "" {
				continue
			}
			if len(out) == maxUnreachable {
				return out, true
			}
			out = append(out, &sentinelv1.InstanceExamination{
				Master: m.Name, Address: message.Address(in.Addr), Reason: reason, Rejected: o.AuthRejected,
			})
		}
	}
	return out, false
}

// configMessage converts the facts about a sentineld node's own configuration, including its
// proxies and certificate expiry, to their API message. It does not concern Redis's CONFIG.
func configMessage(c doctor.Config) *sentinelv1.ConfigExamination {
	out := &sentinelv1.ConfigExamination{
		File: c.File, Faults: c.Faults, Warnings: c.Warnings, ReloadPending: c.ReloadPending,
		RestartPending: c.RestartPending,
		ClusterName:    c.ClusterName, RaftTiming: c.RaftTiming, BootstrapExpect: uint32(c.BootstrapExpect),
		ClusterPeers: c.Peers, ScriptFaults: c.ScriptFaults,
	}
	for _, p := range c.Proxies {
		out.Proxies = append(out.Proxies, &sentinelv1.ProxyExamination{
			Master: p.Master, Port: p.Port, Unknown: p.Unknown, Error: p.ListenError, Restricted: p.Restricted,
			Exposes: p.Exposes,
		})
	}
	for _, e := range c.EditedOptions {
		out.EditedOptions = append(out.EditedOptions, &sentinelv1.EditedOption{
			Master: e.Master, Name: e.Name, FileValue: strings.ToValidUTF8(e.File, "?"),
			ClusterValue: strings.ToValidUTF8(e.Cluster, "?"),
		})
	}
	for _, f := range c.CertificateFiles {
		out.CertificateFiles = append(out.CertificateFiles,
			&sentinelv1.CertificateFile{Path: f.Path, PublicKey: f.PublicKey})
	}
	if !c.CertificateExpiry.IsZero() {
		out.CertificateEnd = timestamppb.New(c.CertificateExpiry)
	}
	return out
}

// ownFiles returns the facts about this node's files, including the fsync time of its Raft log.
func (s *Service) ownFiles(status api.NodeStatus) doctor.Files {
	files := s.process.Files()
	files.Disk.FsyncP50, files.Disk.FsyncSamples = status.FsyncP50, status.FsyncSamples
	return files
}

// diskMessage converts the facts about the disk of a sentineld node's data directory to their API
// message.
func diskMessage(d doctor.Disk) *sentinelv1.DiskExamination {
	return &sentinelv1.DiskExamination{
		Dir: d.Dir, Error: d.Unknown, Memory: d.Memory, FreeBytes: d.Free, SizeBytes: d.Size, FreeInodes: d.FreeInodes,
		Inodes: d.Inodes, FsyncP50Ms: float64(d.FsyncP50) / float64(time.Millisecond),
		FsyncSamples: int64(d.FsyncSamples),
	}
}

package api

import (
	"context"
	"iter"

	"github.com/raftsentinel/raftsentinel/api/inventory"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// instancesPerPage is the number of instances after which a page of ListInstances takes no further master.
const instancesPerPage = 1000

// groupInstance is an instance with its master.
type groupInstance struct {
	master   *raftfsm.Master
	instance *raftfsm.Instance
}

func (g groupInstance) location() inventory.Location {
	return inventory.Location{
		Master: g.master.Name, Host: g.instance.Addr.Host, IP: g.instance.IP, Zone: g.instance.Zone,
	}
}

// ListInstances returns a page of instances with this node's readings. It reads the memory of the instances whose
// routine probes omit it.
func (s *adminService) ListInstances(
	ctx context.Context,
	req *sentinelv1.ListInstancesRequest,
) (*sentinelv1.ListInstancesResponse, error) {
	after, err := decodePageToken("instances", req.GetPageToken())
	if err != nil {
		return nil, err
	}
	st, age, err := s.reader.read(ctx, req.GetConsistency())
	if err != nil {
		return nil, err
	}
	filter, err := inventory.NewFilter(ctx, req, s.hostDrains.LookupHost)
	if err == nil && req.GetPageToken() == "" {
		err = filter.Check(instanceLocations(st))
	}
	if err != nil {
		return nil, err
	}
	page, next := pageOfInstances(st, filter, after)
	if s.readMemory != nil {
		addrs := make([]raftfsm.Addr, len(page))
		for i, g := range page {
			addrs[i] = g.instance.Addr
		}
		s.readMemory(ctx, addrs)
	}
	out := &sentinelv1.ListInstancesResponse{
		ClusterId: st.Cluster().PublicID, Revision: st.Index(), AgeMs: age, NextPageToken: next,
	}
	v := s.reader.view(st)
	for _, g := range page {
		m := g.master
		out.Instances = append(out.Instances, inventory.Summarize(
			m.Name, v.instance(m, *g.instance), v.observation(m, m.Address), v.observe(g.instance.Addr).Info))
	}
	inventory.Sort(out.Instances)
	return out, nil
}

// pageOfInstances returns the matching instances of the masters whose names sort after the given name, and the
// token of the next page, or "" if this page is the last.
func pageOfInstances(st *raftfsm.State, filter *inventory.Filter, after string) (page []groupInstance, next string) {
	for m := range st.Masters() {
		if m.Name <= after {
			continue
		}
		if len(page) >= instancesPerPage {
			return page, encodePageToken("instances", page[len(page)-1].master.Name)
		}
		for i := range m.Instances {
			if g := (groupInstance{m, &m.Instances[i]}); filter.Has(g.location()) {
				page = append(page, g)
			}
		}
	}
	return page, ""
}

// instanceLocations yields the location of every instance.
func instanceLocations(st *raftfsm.State) iter.Seq[inventory.Location] {
	return func(yield func(inventory.Location) bool) {
		for m := range st.Masters() {
			for i := range m.Instances {
				if !yield(groupInstance{m, &m.Instances[i]}.location()) {
					return
				}
			}
		}
	}
}

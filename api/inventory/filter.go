package inventory

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"sync"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/hostmatch"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// maxHosts limits the DNS lookups of one request.
const maxHosts = 256

// Location holds the attributes of an instance that a [Filter] checks. IP is the committed address of Host, or "".
type Location struct{ Master, Host, IP, Zone string }

// Filter selects the instances that a request asks for.
type Filter struct {
	request *sentinelv1.ListInstancesRequest
	masters map[string]bool
	// hosts has one element for each host of the request, and anyHost is their union.
	hosts   []hostmatch.Host
	anyHost hostmatch.Host
}

// NewFilter validates and resolves the hosts of a request, and returns its filter.
func NewFilter(ctx context.Context, q *sentinelv1.ListInstancesRequest, lookup hostmatch.Lookup) (*Filter, error) {
	n := len(q.GetHosts())
	if n > maxHosts {
		return nil, apierror.Invalid("hosts: %d hosts were given; the limit is %d", n, maxHosts)
	}
	f := &Filter{request: q, masters: map[string]bool{}, hosts: make([]hostmatch.Host, n), anyHost: hostmatch.Host{}}
	for _, name := range q.GetNames() {
		f.masters[name] = true
	}
	errs := make([]error, n)
	var lookups sync.WaitGroup
	for i, name := range q.GetHosts() {
		lookups.Go(func() { f.hosts[i], errs[i] = hostmatch.Resolve(ctx, name, lookup) })
	}
	lookups.Wait()
	for _, h := range f.hosts {
		maps.Copy(f.anyHost, h)
	}
	return f, cmp.Or(errs...)
}

// Has reports whether an instance passes the filter.
func (f *Filter) Has(l Location) bool {
	return (len(f.masters) == 0 || f.masters[l.Master]) &&
		(f.request.GetZone() == "" || f.request.GetZone() == l.Zone) &&
		(len(f.hosts) == 0 || f.anyHost.Has(l.Host, l.IP))
}

// Check returns an error for the first master, host or zone of the filter that none of the instances has.
func (f *Filter) Check(instances iter.Seq[Location]) error {
	masters, zones, hasInstance := map[string]bool{}, map[string]bool{}, make([]bool, len(f.hosts))
	for l := range instances {
		if f.masters[l.Master] {
			masters[l.Master] = true
		}
		if l.Zone != "" {
			zones[l.Zone] = true
		}
		if len(f.hosts) > 0 && f.anyHost.Has(l.Host, l.IP) {
			for i, h := range f.hosts {
				hasInstance[i] = hasInstance[i] || h.Has(l.Host, l.IP)
			}
		}
	}
	for _, name := range f.request.GetNames() {
		if !masters[name] {
			return apierror.MasterNotFound(name)
		}
	}
	if i := slices.Index(hasInstance, false); i >= 0 {
		return apierror.New(codes.NotFound, sentinelv1.ErrorReason_ERROR_REASON_INSTANCE_NOT_FOUND,
			"no monitored master has an instance on %s", apierror.Echo(f.request.GetHosts()[i]))
	}
	if zone := f.request.GetZone(); zone != "" && !zones[zone] {
		advice := "no instance has a zone (see sentinelctl zone --help)"
		if len(zones) > 0 {
			advice = "the zones with instances are " + text.JoinFirstFew(slices.Sorted(maps.Keys(zones)), ", ")
		}
		return apierror.New(codes.NotFound, sentinelv1.ErrorReason_ERROR_REASON_ZONE_NOT_FOUND,
			"no instance is in zone %s; %s", apierror.Echo(zone), advice)
	}
	return nil
}

// Sort puts summaries into the order of ListInstances. The replicas of each master must be sorted already.
func Sort(list []*sentinelv1.InstanceSummary) {
	slices.SortStableFunc(list, func(a, b *sentinelv1.InstanceSummary) int {
		return cmp.Or(cmp.Compare(a.GetMaster(), b.GetMaster()), cmp.Compare(a.GetRole(), b.GetRole()))
	})
}

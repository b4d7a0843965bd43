package applyplan

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// loginOptions are the options that are needed to connect and authenticate to an instance.
var loginOptions = []string{"auth-user", passOption, "tls"}

// FindReplaced returns the removal that frees the address of the master that c creates. It returns
// nil if there is none, or if c creates no master.
func (c *Change) FindReplaced(removals []*Change) *Change {
	i := slices.IndexFunc(removals, func(r *Change) bool { return hasInstance(r.Master, c.Address) })
	if c.Action != create || i < 0 {
		return nil
	}
	return removals[i]
}

// ValidationRequest returns a request that validates the new master's options and credentials on
// holder, the existing master that still has the new master's address. The creation itself cannot
// be validated until holder is removed.
func (c *Change) ValidationRequest(holder *sentinelv1.Master) (*sentinelv1.UpdateMasterRequest, error) {
	if holder.GetOptions().GetCrossZoneFailover() == raftfsm.CrossZoneManual &&
		slices.ContainsFunc(holder.GetInstances(), mayLoseZone) {
		return nil, errors.New("cross-zone-failover manual could prevent a rollback, because the zones of the " +
			"instances may be unknown after the removal; set the option to auto until the master is renamed")
	}
	if slices.Contains(slices.Collect(maps.Values(holder.GetOptions().GetRenameCommand())), raftfsm.HiddenName) {
		return nil, errors.New("a rollback would need the names of the renamed commands, which the nodes reveal " +
			"only to an administrator; use --user and --password-file")
	}
	named := slices.Clone(c.group.named)
	for _, name := range loginOptions {
		if !slices.Contains(named, name) {
			named = append(named, name)
		}
	}
	q := &sentinelv1.UpdateMasterRequest{
		Name: holder.GetName(), Options: &sentinelv1.MasterOptions{}, ValidateOnly: true,
	}
	fields, err := c.group.putOptions(q.GetOptions(), named)
	q.UpdateMask = &fieldmaskpb.FieldMask{Paths: fields}
	return q, err
}

// mayLoseZone reports whether the zone of an instance may depend on facts that are removed with its
// master, such as the zone that it reported or its resolved address.
func mayLoseZone(in *sentinelv1.Instance) bool {
	return in.GetZoneSource() != sentinelv1.ZoneSource_ZONE_SOURCE_MAP || addressOf(in.GetAddress()).IsHostname()
}

// Recreate returns the request that restores a removed master after its replacement could not be
// created. The old password cannot be read back, so the request uses the replacement's credentials,
// which the instances accepted in [Change.ValidationRequest].
func (c *Change) Recreate(removed *sentinelv1.Master, now time.Time) (*sentinelv1.MonitorMasterRequest, error) {
	q := recreateRequest(removed, now)
	_, err := c.group.putOptions(q.GetOptions(), loginOptions)
	return q, err
}

// recreateRequest returns the request that recreates m without its password. A pause keeps its
// expiry time, and is dropped if it has expired.
func recreateRequest(m *sentinelv1.Master, now time.Time) *sentinelv1.MonitorMasterRequest {
	q := &sentinelv1.MonitorMasterRequest{
		Name: m.GetName(), Address: m.GetAddress(), Options: proto.CloneOf(m.GetOptions()), Epoch: m.GetEpoch(),
	}
	q.Options.AuthPassSet = false
	if p := m.GetPause(); p != nil && (p.GetUntil() == nil || now.Before(p.GetUntil().AsTime())) {
		q.PausedReason, q.PausedUntil = cmp.Or(p.GetReason(), "the master was already paused before it was added back"),
			p.GetUntil()
	}
	for _, in := range m.GetInstances() {
		if addressOf(in.GetAddress()) != addressOf(m.GetAddress()) {
			q.Replicas = append(q.Replicas, in.GetAddress())
		}
	}
	return q
}

// ExistsIn reports whether masters has a master with c's name that has c's address as its own or as
// that of a replica.
func (c *Change) ExistsIn(masters map[string]*sentinelv1.Master) bool {
	return masters[c.Name] != nil && hasInstance(masters[c.Name], c.Address)
}

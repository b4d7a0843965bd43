package plan

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// loginOptions are those that the login to an instance depends on.
var loginOptions = []string{"auth-user", passOption, "tls"}

// InPlaceOf returns the removal that frees the address of what is to be created; nil where none does.
func (c *Change) InPlaceOf(removals []*Change) *Change {
	i := slices.IndexFunc(removals, func(r *Change) bool { return has(r.Master, c.Address) })
	if c.Action != create || i < 0 {
		return nil
	}
	return removals[i]
}

// Rehearse is the request that tries the options of what is to be created on the master that holds its address, before that one is
// given up: while the address is taken, the creation itself cannot be tried.
func (c *Change) Rehearse(holder *sentinelv1.Master) (*sentinelv1.UpdateMasterRequest, error) {
	named := slices.Clone(c.group.named)
	for _, name := range loginOptions {
		if !slices.Contains(named, name) {
			named = append(named, name)
		}
	}
	q := &sentinelv1.UpdateMasterRequest{Name: holder.GetName(), Options: &sentinelv1.MasterOptions{}, ValidateOnly: true}
	fields, err := c.group.put(q.GetOptions(), named)
	q.UpdateMask = &fieldmaskpb.FieldMask{Paths: fields}
	return q, err
}

// Recreate returns the request that makes the removed master what it was, where its address was not taken after all. Its password cannot be
// read back: it gets the login of the new one, which its instances accepted in the rehearsal.
func (c *Change) Recreate(removed *sentinelv1.Master, now time.Time) (*sentinelv1.MonitorMasterRequest, error) {
	q := former(removed, now)
	_, err := c.group.put(q.GetOptions(), loginOptions)
	return q, err
}

// former is the request that makes a master what it was, without its password. A pause keeps its end; one that has run out meanwhile is
// none.
func former(m *sentinelv1.Master, now time.Time) *sentinelv1.MonitorMasterRequest {
	q := &sentinelv1.MonitorMasterRequest{
		Name: m.GetName(), Address: m.GetAddress(), Options: proto.CloneOf(m.GetOptions()), Epoch: m.GetEpoch(),
	}
	q.Options.AuthPassSet = false
	if p := m.GetPause(); p != nil && (p.GetUntil() == nil || now.Before(p.GetUntil().AsTime())) {
		q.PausedReason, q.PausedUntil = cmp.Or(p.GetReason(), "the master was already paused before it was added back"), p.GetUntil()
	}
	for _, in := range m.GetInstances() {
		if addressOf(in.GetAddress()) != addressOf(m.GetAddress()) {
			q.Replicas = append(q.Replicas, in.GetAddress())
		}
	}
	return q
}

// MadeIn reports whether what was to be created is among the cluster's masters.
func (c *Change) MadeIn(masters map[string]*sentinelv1.Master) bool {
	return masters[c.Name] != nil && has(masters[c.Name], c.Address)
}

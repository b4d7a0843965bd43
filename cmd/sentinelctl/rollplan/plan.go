// Package rollplan plans the order of restarts and switchovers for "sentinelctl roll". It is pure;
// package roll performs the plan.
package rollplan

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Options select the instances to restart, and how to restart them.
type Options struct {
	// Names selects masters. Host selects one host by all its names and addresses. An empty list
	// selects everything.
	Names, Host []string
	// ByInstance is set if the restart command affects only one instance. Otherwise the command may
	// restart any instance on the host.
	ByInstance bool
	// Since skips instances whose process started at or after this time. Zero skips none.
	Since time.Time
	// Reason identifies the maintenance that this rolling restart starts.
	Reason string
	// Parallel is the maximum number of steps that run concurrently.
	Parallel int
	// Return switches each master back at the end: to its address in First, or else to its current
	// address.
	Return bool
	First  map[string]string
	// Harms describes, by address, the problems that clients would have if a replica were promoted now.
	Harms map[string]string
}

// Plan lists the steps of a rolling restart.
type Plan struct {
	Steps []Step `json:"steps"`
	// Done are the instances that were restarted since [Options.Since].
	Done []Member `json:"done"`
}

// Step is one run of the restart command, preceded by its switchovers. A step without a Host only
// switches a master back.
type Step struct {
	// Number is the position in the order. Steps with the same number share no group and run
	// concurrently.
	Number      int          `json:"number"`
	Host        string       `json:"host"`
	Port        uint32       `json:"port"`
	Switchovers []Switchover `json:"switchovers"`
	// Members are in maintenance mode while the command runs.
	Members []Member `json:"instances"`
	// Unprotected names the masters that have no promotable replica during the step.
	Unprotected []string `json:"unprotected"`
}

// Switchover is a planned change of master.
type Switchover struct {
	Master string `json:"master"`
	From   string `json:"from"`
	To     string `json:"to"`
	// Alternatives are the replicas that can take the place of To without a change to the later restarts,
	// best first.
	Alternatives []string `json:"-"`
}

// Member is an instance that a step affects.
type Member struct {
	Master  string `json:"master"`
	Address string `json:"address"`
	// Restarts is set if the instance must have a new process afterwards. It is false for an
	// instance that only shares the host.
	Restarts bool `json:"restarts"`
}

// group models a master and its instances as they will be after the steps planned so far.
type group struct {
	*sentinelv1.Master
	instances        []*instance
	master, returnTo *instance
	// lastStep is the number of the latest step that affects the group.
	lastStep int
}

type instance struct {
	*sentinelv1.Instance
	Member
	group *group
	// unitIndex is the position of the instance's unit in the restart order, or noUnit if no step
	// affects the instance.
	unitIndex int
}

// noUnit sorts after every real unit index.
const noUnit = math.MaxInt

// New plans a rolling restart from the current state of all masters. o.Parallel must be at least 1,
// and unknown names in o.Names are ignored.
//
// It returns an error if an affected group is unhealthy, or if no replica can take over from a
// master. A step that leaves a master without a promotable replica is not an error; see
// [Step.Unprotected].
func New(masters []*sentinelv1.Master, o Options, now time.Time) (Plan, error) {
	p := planner{Options: o, Plan: Plan{[]Step{}, []Member{}}, mastersOn: map[string]int{}, stepsAt: map[int]int{}}
	units, err := p.orderUnits(masters, now)
	if err != nil {
		return Plan{}, err
	}
	for index, unit := range units {
		if err := p.planRestart(index, unit); err != nil {
			return Plan{}, err
		}
	}
	for _, g := range p.groups {
		if g.returnTo != nil && g.master != g.returnTo {
			p.planReturn(g)
		}
	}
	return p.Plan, nil
}

type planner struct {
	Options
	Plan
	groups []*group
	// mastersOn counts the masters on each host, and stepsAt the steps with each number. All
	// numbers up to fullThrough already have Parallel steps.
	mastersOn   map[string]int
	stepsAt     map[int]int
	fullThrough int
}

// orderUnits adds all groups to the planner and returns the units in restart order, or an error if
// an affected group fails checkGroup. A unit is the set of instances that one run of the command
// may restart. With ByInstance, replicas come before their master. Otherwise hosts with fewer
// masters come first. Within those limits, units with a replica that is unsuitable for synchronous mode come
// first, because their restart may restore the automatic failover and cannot take it away.
func (p *planner) orderUnits(masters []*sentinelv1.Master, now time.Time) ([][]*instance, error) {
	var keys []string
	at, moves := map[string][]*instance{}, map[string]int{}
	for _, m := range masters {
		for _, in := range p.newGroup(m, now).instances {
			key := Host(in.Instance)
			if p.ByInstance {
				key = in.Member.Address
			}
			if in.Restarts && !slices.ContainsFunc(at[key], isRestarted) {
				keys = append(keys, key)
			}
			if in.Restarts && in == in.group.master {
				moves[key]++
			}
			if in.Restarts || in.GetQuarantine() != nil || !p.isExcluded(in.Instance) {
				at[key] = append(at[key], in)
			}
		}
	}
	suitable := func(key string) int {
		if slices.ContainsFunc(
			at[key],
			func(in *instance) bool { return in.Restarts && in.GetUnsuitability() != nil },
		) {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(keys, func(a, b string) int { return cmp.Compare(suitable(a), suitable(b)) })
	if !p.ByInstance { // With ByInstance, one group is finished before the next.
		slices.SortStableFunc(keys, func(a, b string) int { return cmp.Compare(moves[a], moves[b]) })
	}
	units := make([][]*instance, len(keys))
	for index, key := range keys {
		units[index] = at[key]
		for _, in := range at[key] {
			in.unitIndex = index
			if err := p.checkGroup(in.group); err != nil {
				return nil, err
			}
		}
	}
	return units, nil
}

func isRestarted(in *instance) bool { return in.Restarts }

// newGroup adds the model of a master to the planner, and decides which of its instances restart.
// The master is the last of the group's instances.
func (p *planner) newGroup(m *sentinelv1.Master, now time.Time) *group {
	g := &group{Master: m}
	named := len(p.Names) == 0 || slices.Contains(p.Names, m.GetName())
	for _, of := range m.GetInstances() {
		in := &instance{
			Instance: of, Member: Member{Master: m.GetName(), Address: address(of)}, group: g, unitIndex: noUnit,
		}
		switch {
		case !named || len(p.Host) > 0 && !IsOn(of, p.Host...):
		case startedSince(of.GetObservation(), p.Since, now):
			p.Done = append(p.Done, in.Member)
		default:
			in.Restarts = true
		}
		if of.GetRole() == sentinelv1.Role_ROLE_MASTER {
			g.master = in
		} else {
			g.instances = append(g.instances, in)
		}
	}
	g.instances = append(g.instances, g.master)
	for _, in := range g.instances {
		if p.Return && in.Member.Address == cmp.Or(p.First[m.GetName()], g.master.Member.Address) {
			g.returnTo = in
		}
	}
	p.mastersOn[Host(g.master.Instance)]++
	p.groups = append(p.groups, g)
	return g
}

// planRestart adds the step for the unit at the given index in the restart order, including a
// switchover for each master in the unit. It fails if such a master has no successor.
func (p *planner) planRestart(index int, unit []*instance) error {
	first := unit[slices.IndexFunc(unit, isRestarted)].GetAddress()
	s := Step{Host: first.GetHost(), Port: first.GetPort(), Switchovers: []Switchover{}, Unprotected: []string{}}
	var groups []*group
	for _, in := range unit {
		s.Members = append(s.Members, in.Member)
		g := in.group
		if slices.Contains(groups, g) {
			continue
		}
		groups = append(groups, g)
		eligible := slices.DeleteFunc(slices.Clone(g.instances), func(x *instance) bool {
			return x.unitIndex == index || !p.mayBeMaster(x)
		})
		if g.master.unitIndex == index {
			ranked, err := p.rankSuccessors(g, eligible, index)
			if err != nil {
				return err
			}
			w := p.planSwitchover(g, ranked[0])
			w.Alternatives = g.alternatives(ranked, eligible, index)
			s.Switchovers = append(s.Switchovers, w)
		}
		if len(eligible) < 2 || g.localMembers(g.master, eligible) == 0 {
			s.Unprotected = append(s.Unprotected, g.GetName())
		}
	}
	p.addStep(s, groups...)
	return nil
}

// planReturn adds the step that switches the master of g back.
func (p *planner) planReturn(g *group) {
	s := Step{Switchovers: []Switchover{p.planSwitchover(g, g.returnTo)}, Members: []Member{}, Unprotected: []string{}}
	eligible := slices.DeleteFunc(slices.Clone(g.instances), func(in *instance) bool { return !p.mayBeMaster(in) })
	if g.localMembers(g.master, eligible) == 0 {
		s.Unprotected = append(s.Unprotected, g.GetName())
	}
	p.addStep(s, g)
}

// rankSuccessors returns the replicas that can take over while the master's unit restarts, best first. It
// prefers an instance that restarts late or never, because the command may install a newer version, and a
// master must not be upgraded before its replicas. Only the members that strict mode needs are more
// important. An instance with harms is a successor only if it restarts first, which may fix them.
//
// It fails if eligible is empty, or if every choice would harm clients or is too new for a replica that
// has not restarted yet.
func (p *planner) rankSuccessors(g *group, eligible []*instance, index int) ([]*instance, error) {
	if len(eligible) == 0 {
		return nil,
			fmt.Errorf("no replica of %s can take over while the command runs for %s; "+
				"a promotable replica must not restart in the same step; see sentinelctl explain %s",
				g.GetName(), g.master.Member.Address, text.Args(g.GetName()))
	}
	inService := eligible
	var unchanged []*sentinelv1.Instance
	for _, in := range g.instances {
		if in.unitIndex > index {
			unchanged = append(unchanged, in.Instance)
		}
	}
	var refusal error
	eligible = slices.DeleteFunc(slices.Clone(eligible), func(in *instance) bool {
		if in.unitIndex < index && in.Restarts {
			return false // Its version and settings after the restart are not known yet.
		}
		err := HarmError(g.GetName(), in.Member.Address, p.Harms)
		if in.unitIndex > index {
			err = cmp.Or(err, checkVersions(g.GetName(), in.Instance, unchanged))
		}
		refusal = cmp.Or(refusal, err)
		return err != nil
	})
	if len(eligible) == 0 {
		return nil, refusal
	}
	rank := func(in *instance) []int {
		away, harmful := 1, min(len(p.Harms[in.Member.Address]), 1)
		if in == g.returnTo {
			away = 0
		}
		return []int{
			-g.localMembers(in, inService), -max(in.unitIndex, index), harmful, away,
			int(in.GetObservation().GetPriority()), g.zoneRank(in), p.mastersOn[Host(in.Instance)],
		}
	}
	slices.SortStableFunc(eligible, func(a, b *instance) int { return slices.Compare(rank(a), rank(b)) })
	return eligible, nil
}

// alternatives returns [Switchover.Alternatives] for a switchover to the first of the ranked successors,
// in the step for the unit at index.
func (g *group) alternatives(ranked, inService []*instance, index int) (addresses []string) {
	hasLaterStep := func(in *instance) bool { return in.unitIndex > index && in.unitIndex != noUnit }
	if hasLaterStep(ranked[0]) {
		return nil
	}
	for _, in := range ranked[1:] {
		if !hasLaterStep(in) && g.localMembers(in, inService) == g.localMembers(ranked[0], inService) {
			addresses = append(addresses, in.Member.Address)
		}
	}
	return addresses
}

// enoughMembers is the number of members that lets a strict master keep one while another restarts.
const enoughMembers = 2

// localMembers returns how many of the instances in service could join the in-sync set of master, up to
// enoughMembers. It predicts the cluster's check of a switchover for a later step of the plan. Only
// sync-replication strict with cross-zone-failover manual limits the result.
func (g *group) localMembers(master *instance, inService []*instance) (n int) {
	if o := g.GetOptions(); o.GetSyncReplication() != "strict" || o.GetCrossZoneFailover() != "manual" {
		return enoughMembers
	}
	for _, in := range inService {
		if in != master && in.GetZone() != "" && in.GetZone() == master.GetZone() {
			n++
		}
	}
	return min(n, enoughMembers)
}

// zoneRank returns 0 for an instance in the home zone, 1 for one in the master's zone, and otherwise 2.
func (g *group) zoneRank(in *instance) int {
	switch in.GetZone() {
	case "":
	case g.GetOptions().GetHomeZone():
		return 0
	case g.master.GetZone():
		return 1
	}
	return 2
}

// planSwitchover records in the model that the instance to becomes the master of g, and returns the
// switchover.
func (p *planner) planSwitchover(g *group, to *instance) Switchover {
	from := g.master
	g.master = to
	p.mastersOn[Host(from.Instance)]--
	p.mastersOn[Host(to.Instance)]++
	return Switchover{Master: g.GetName(), From: from.Member.Address, To: to.Member.Address}
}

// addStep inserts a step at the lowest number that has fewer than Parallel steps and follows all
// earlier steps of the given groups.
func (p *planner) addStep(s Step, groups ...*group) {
	s.Number = p.fullThrough + 1
	for _, g := range groups {
		s.Number = max(s.Number, g.lastStep+1)
	}
	for p.stepsAt[s.Number] == p.Parallel {
		s.Number++
	}
	for p.stepsAt[s.Number]++; p.stepsAt[p.fullThrough+1] == p.Parallel; {
		p.fullThrough++
	}
	for _, g := range groups {
		g.lastStep = s.Number
	}
	behind, _ := slices.BinarySearchFunc(p.Steps, s.Number+1, func(s Step, number int) int {
		return cmp.Compare(s.Number, number)
	})
	p.Steps = slices.Insert(p.Steps, behind, s)
}

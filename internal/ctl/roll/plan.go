// Package roll decides in which order `sentinelctl roll` restarts instances, and where their masters go meanwhile. It is pure.
package roll

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Options say what is restarted, and how.
type Options struct {
	// Names are the masters whose instances are restarted; none for all. Host has the names and addresses of the one host; none for all.
	Names, Host []string
	// ByInstance: the command restarts one instance. Otherwise it may restart any instance of its host.
	ByInstance bool
	// Since: a process that started then or later is done. Zero for none.
	Since time.Time
	// Reason is that of this roll's maintenances.
	Reason string
	// Parallel is how many steps may have one number.
	Parallel int
	// Return brings each master back in the end: to its address in First, or else to where it is now.
	Return bool
	First  map[string]string
}

// Plan is all that a roll does.
type Plan struct {
	Steps []Step `json:"steps"`
	// Done are the instances that were restarted since [Options.Since].
	Done []Member `json:"done"`
}

// Step is one run of the command, with the switchovers before it. One without a host only brings a master back.
type Step struct {
	// Number is its place in the order. Steps with one number share no group, and run at the same time.
	Number      int          `json:"number"`
	Host        string       `json:"host"`
	Port        uint32       `json:"port"`
	Switchovers []Switchover `json:"switchovers"`
	// Members are in maintenance while the command runs.
	Members []Member `json:"instances"`
	// Unprotected are the masters whose place no replica could take meanwhile.
	Unprotected []string `json:"unprotected"`
}

// Switchover moves a master.
type Switchover struct {
	Master string `json:"master"`
	From   string `json:"from"`
	To     string `json:"to"`
}

// Member is an instance of a master.
type Member struct {
	Master  string `json:"master"`
	Address string `json:"address"`
	// Restarts: it has to be another process afterwards. One that only shares the host need not.
	Restarts bool `json:"restarts"`
}

// group is a master with its instances, as they will be after the steps so far.
type group struct {
	*sentinelv1.Master
	instances        []*instance
	master, returnTo *instance
	// lastStep is that of its last step.
	lastStep int
}

type instance struct {
	*sentinelv1.Instance
	Member
	group *group
	// unitIndex is the place of its step in the order; never for one without.
	unitIndex int
}

const noUnit = math.MaxInt

// New plans a roll over all masters as they are now, or says why there can be none.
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
			p.addStep(Step{Switchovers: []Switchover{p.planSwitchover(g, g.returnTo)}, Members: []Member{}, Unprotected: []string{}}, g)
		}
	}
	return p.Plan, nil
}

type planner struct {
	Options
	Plan
	groups []*group
	// mastersOn counts the masters of each host, taken the steps of each number. Each number up to full has all its steps.
	mastersOn   map[string]int
	stepsAt     map[int]int
	fullThrough int
}

// orderUnits returns, in their order, the instances that each run of the command may restart. Replicas come before their master, and hosts with few
// masters before those with many.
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
	if !p.ByInstance { // else one group is finished before the next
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

func (p *planner) newGroup(m *sentinelv1.Master, now time.Time) *group {
	g := &group{Master: m}
	named := len(p.Names) == 0 || slices.Contains(p.Names, m.GetName())
	for _, of := range m.GetInstances() {
		in := &instance{Instance: of, Member: Member{Master: m.GetName(), Address: address(of)}, group: g, unitIndex: noUnit}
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

// planRestart adds the step for one unit.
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
		eligible := slices.DeleteFunc(slices.Clone(g.instances), func(x *instance) bool { return x.unitIndex == index || !p.mayBeMaster(x) })
		if g.master.unitIndex == index {
			to, err := p.chooseSuccessor(g, eligible, index)
			if err != nil {
				return err
			}
			s.Switchovers = append(s.Switchovers, p.planSwitchover(g, to))
		}
		if len(eligible) < 2 {
			s.Unprotected = append(s.Unprotected, g.GetName())
		}
	}
	p.addStep(s, groups...)
	return nil
}

// chooseSuccessor chooses the master for a turn. An instance that is restarted late or never is the best: the command may bring a newer version, and
// a master must not have that before its replicas.
func (p *planner) chooseSuccessor(g *group, eligible []*instance, index int) (*instance, error) {
	if len(eligible) == 0 {
		return nil, fmt.Errorf("no replica of %s can take over while the command runs for %s; see sentinelctl explain %s",
			g.GetName(), g.master.Member.Address, text.Args(g.GetName()))
	}
	var unchanged []*sentinelv1.Instance
	for _, in := range g.instances {
		if in.unitIndex > index {
			unchanged = append(unchanged, in.Instance)
		}
	}
	var refusal error
	eligible = slices.DeleteFunc(eligible, func(in *instance) bool {
		if in.unitIndex < index {
			return false // its version is not known yet
		}
		err := checkVersions(g.GetName(), in.Instance, unchanged)
		refusal = cmp.Or(refusal, err)
		return err != nil
	})
	if len(eligible) == 0 {
		return nil, refusal
	}
	rank := func(in *instance) []int {
		away := 1
		if in == g.returnTo {
			away = 0
		}
		return []int{-max(in.unitIndex, index), away, int(in.GetObservation().GetPriority()), p.mastersOn[Host(in.Instance)]}
	}
	return slices.MinFunc(eligible, func(a, b *instance) int { return slices.Compare(rank(a), rank(b)) }), nil
}

func (p *planner) planSwitchover(g *group, to *instance) Switchover {
	from := g.master
	g.master = to
	p.mastersOn[Host(from.Instance)]--
	p.mastersOn[Host(to.Instance)]++
	return Switchover{g.GetName(), from.Member.Address, to.Member.Address}
}

// addStep gives a step the first number that has room, behind the last steps of its groups.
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
	behind, _ := slices.BinarySearchFunc(p.Steps, s.Number+1, func(s Step, number int) int { return cmp.Compare(s.Number, number) })
	p.Steps = slices.Insert(p.Steps, behind, s)
}

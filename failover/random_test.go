package failover_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// optionValues lists the values from which each option is drawn, independently of the others. The quorum
// is relative to the majority of the nodes.
var optionValues = map[string][]string{
	"quorum":                          {"majority", "majority", "majority", "majority", "minority", "all"},
	"down-after-milliseconds":         {"1000", "1000", "4000", "30000"},
	"failover-timeout":                {"10000", "20000"},
	"parallel-syncs":                  {"1", "2"},
	"master-reboot-down-after-period": {"0", "0", "0", "2000"},
	"failover-cooldown":               {"0", "10000"},
	"crash-after-milliseconds":        {"0", "500"},
	"max-failover-loss-milliseconds":  {"0", "0", "0", "5000"},
	"fence":                           {"off", "off", "on"},
	"keep-lost-writes":                {"off", "on"},
	"restart-guard":                   {"yes", "yes", "yes", "yes", "no"},
	"quarantine":                      {"yes", "yes", "yes", "yes", "no"},
	"sync-replication":                {"off", "off", "on", "strict"},
	"announce-proxy":                  {"no", "no", "proxy.example.com:6379"},
	"home-zone":                       {"east", "east", "west"},
	"failback-after-milliseconds":     {"0", "2000"},
	"cross-zone-failover":             {"auto", "manual"},
}

// zoneOptions are the options that a group without zones cannot have.
var zoneOptions = []string{"home-zone", "failback-after-milliseconds", "cross-zone-failover"}

// layout places the nodes and instances of a schedule in zones.
type layout struct {
	// instances are the zones from which that of each instance is drawn.
	instances []string
	// nodes has the zones of five nodes. A cluster of three uses the first three.
	nodes []string
}

var layouts = []layout{
	{},
	{},
	{[]string{"east", "west"}, []string{"east", "west", "east", "west", "east"}},
	{[]string{"east", "west"}, []string{"east", "west", "witness", "east", "west"}},
	{[]string{"east", "east", "west"}, []string{"west", "east", "witness", "west", "east"}},
	{[]string{"east", "west", "north"}, []string{"east", "west", "north", "east", "west"}},
}

// dice draws the parts of one schedule.
type dice struct {
	*rand.Rand
	layout    layout
	nodes     []string
	instances []string
}

func (d dice) pick(all ...string) string { return all[d.IntN(len(all))] }

// random returns the schedule for a seed.
func random(seed uint64) schedule {
	d := dice{Rand: rand.New(rand.NewPCG(seed, 0))}
	d.layout = layouts[d.IntN(len(layouts))]
	d.nodes = nodeIDs[:[]int{3, 3, 5}[d.IntN(3)]]
	d.instances = []string{"A", "B", "C", "D"}[:2+d.IntN(3)]
	s := schedule{options: d.options(), instances: d.instanceLines(), events: d.placement(), lasting: d.IntN(4) > 0}
	if s.ordinary = d.IntN(10) == 0; s.ordinary {
		for range 2 + d.IntN(8) {
			s.events = append(s.events, blanks.ReplaceAllStringFunc(d.pick(ordinaryEvents...), d.fill))
		}
		return s
	}
	kinds := d.kindsOfEvents()
	if !slices.Contains(s.options, "sync-replication=off") && d.IntN(4) == 0 {
		kinds = d.mostly(suitabilityEvents)
	}
	for range 4 + d.IntN(30) {
		s.events = append(s.events, d.event(kinds))
	}
	for first := len(d.placement()); d.IntN(100) < *restores; {
		s.events, first = d.withRestore(s.events, first)
	}
	return s
}

// options draws every option. If a value is valid only with certain others, it wins over those.
func (d dice) options() []string {
	values := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(optionValues)) {
		if d.layout.nodes != nil || !slices.Contains(zoneOptions, name) {
			values[name] = d.value(name)
		}
	}
	if values["cross-zone-failover"] == raftfsm.CrossZoneManual {
		values["quarantine"], values["restart-guard"] = "yes", "yes"
	}
	options := []string{fmt.Sprint("nodes=", len(d.nodes))}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		options = append(options, name+"="+values[name])
	}
	return options
}

func (d dice) value(option string) string {
	switch value := d.pick(optionValues[option]...); value {
	case "minority":
		return fmt.Sprint(len(d.nodes) / 2)
	case "majority":
		return fmt.Sprint(len(d.nodes)/2 + 1)
	case "all":
		return fmt.Sprint(len(d.nodes))
	default:
		return value
	}
}

// instanceLines draws the properties of the instances, in the syntax of the command group.
func (d dice) instanceLines() (lines []string) {
	persistence := d.pick("", ", AOF", ", save points")
	restart := d.pick("", "", "", ", restarts as a replica of an unused address")
	for i, name := range d.instances {
		line := name + d.pick(" replica", " replica", " replica", " replica, priority 10", " replica, priority 0")
		if i == 0 {
			line = name + " master, " + d.pick("1000", "1000", "1000", "1000", "1000", "0") + " keys"
		}
		if d.IntN(8) == 0 {
			persistence = d.pick("", ", AOF", ", save points")
		}
		line += persistence + restart + d.pick("", ", leftover RDB file")
		line += d.pick("", "", ", read-only config file", ", Redis 6.0.16")
		if d.layout.instances != nil {
			line += ", zone " + d.pick(d.layout.instances...) + d.pick("", "", "", ", maxmemory of 500 keys")
		}
		lines = append(lines, line)
	}
	return lines
}

// placement returns the events that put the nodes into their zones, and drain a witness.
func (d dice) placement() (events []string) {
	if d.layout.nodes == nil {
		return nil
	}
	events = []string{"the nodes are in zones " + strings.Join(d.layout.nodes[:len(d.nodes)], " ")}
	if i := slices.Index(d.layout.nodes, "witness"); i >= 0 {
		events = append(events, "an operator drains node "+nodeIDs[i])
	}
	return events
}

// blanks matches the placeholders in the pattern of a chance.
var blanks = regexp.MustCompile(`\b[INOTWZn]\b`)

// kindsOfEvents returns the [chances] that one schedule draws from. Most schedules get only a few of them.
// Rare events then meet far more often, and the faults seldom pile up until no progress can be expected.
func (d dice) kindsOfEvents() []chance {
	if d.IntN(4) == 0 {
		return d.mostly(dataEvents)
	}
	percent := []int{8, 15, 30, 100}[d.IntN(4)]
	return slices.DeleteFunc(slices.Clone(chances), func(x chance) bool {
		return d.IntN(100) >= percent && !slices.Contains(commonEvents, x.event)
	})
}

// mostly returns the [chances] that match a pattern, and a few others.
func (d dice) mostly(events *regexp.Regexp) []chance {
	return slices.DeleteFunc(slices.Clone(chances), func(x chance) bool {
		return !events.MatchString(x.event) && d.IntN(100) >= 4
	})
}

// suitabilityEvents matches the events that make replicas skip writes, and those that could hide that. One
// synchronous schedule in four has few others.
var suitabilityEvents = regexp.MustCompile(`^T later|^I (crashes|starts|restarts)$|upgraded|module|will reject|` +
	`RESETSTAT|full resync of|writes through proxy P|requests a switchover|becomes the leader`)

// dataEvents matches the events that make copies of the data differ. One schedule in four has few others.
var dataEvents = regexp.MustCompile(`^T later|^I (receives|saves|starts|crashes|deletes|restarts($| from| without))|` +
	`backs up|responds only|puts I into maintenance$|connect to its master`)

// commonEvents are the events that every schedule may have.
var commonEvents = []string{"T later", "I crashes", "I starts", "a client writes through proxy P"}

// event draws one of the given chances, and the values of its placeholders.
func (d dice) event(chances []chance) string {
	total := 0
	for _, x := range chances {
		total += x.weight
	}
	n := d.IntN(total)
	i := slices.IndexFunc(chances, func(x chance) bool {
		n -= x.weight
		return n < 0
	})
	return blanks.ReplaceAllStringFunc(chances[i].event, d.fill)
}

func (d dice) fill(blank string) string {
	switch blank {
	case "I":
		return d.pick(d.instances...)
	case "n":
		return d.pick(d.nodes...)
	case "N":
		return d.pick("2", "20", "3000")
	case "W":
		return fmt.Sprintf("10.0.1.%d:6379", 1+d.IntN(9))
	case "Z":
		return d.pick("east", "west")
	case "O":
		option := d.pick(slices.Sorted(maps.Keys(optionValues))...)
		return option + " to " + d.value(option)
	}
	return d.pick("10ms", "100ms", "300ms", "1s", "1s", "2s", "5s", "12s", "30s")
}

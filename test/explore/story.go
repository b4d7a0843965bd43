package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// release is a server that scripts/get-servers.sh provides.
type release struct {
	name, dir string
	// next is the release that an upgrade installs, or nil.
	next        *release
	fieldExpiry bool
}

var (
	redis88  = &release{"Redis 8.8", "conda-redis", nil, true}
	redis80  = &release{"Redis 8.0", "trixie-redis", redis88, true}
	redis70  = &release{"Redis 7.0", "bookworm-redis", redis80, false}
	redis60  = &release{"Redis 6.0", "bullseye-redis", redis70, false}
	valkey91 = &release{"Valkey 9.1", "sid-valkey", nil, true}
	valkey81 = &release{"Valkey 8.1", "trixie-valkey", valkey91, false}
)

type persistence string

const (
	noPersistence persistence = "no persistence"
	rdb           persistence = "RDB"
	aof           persistence = "AOF"
)

// story is the setup of a group and what happens to it. It depends only on the seed and the variant.
type story struct {
	seed uint64
	// name is set instead of the seed in a fixed story.
	name string
	// needsQuarantine is true in a fixed story in which no evidence can show that a quarantine protects nothing.
	needsQuarantine bool
	// release is the oldest release of the group.
	release   *release
	instances []instanceSetup
	workload  workload
	// dataFirst is true if the master has data before the first sync.
	dataFirst    bool
	safeRestarts bool
	// restartArgument is true if safe restarts use the argument --replicaof, and false if they use an include.
	restartArgument bool
	// splitsClients is true if a client stays with a partitioned master after a failover.
	splitsClients bool
	// smallBacklog is true if the replication backlog has only a few seconds of writes.
	smallBacklog bool
	// user is nil if the nodes connect as the default user.
	user *redisUser
	// replicaOfInFile is false if the replicas are attached only at run time.
	replicaOfInFile bool
	configRewrite   bool
	// safetyOption is an option for data safety and its value, or nil for the defaults.
	safetyOption                           []string
	downAfter, failoverTimeout, backlogTTL time.Duration
	decision                               decision
	events                                 []event
}

type instanceSetup struct {
	release     *release
	persistence persistence
	priority    int
}

// event is one fault of a story.
type event struct {
	*fault
	// target is 0 for the current master, and otherwise selects one of the other instances.
	target int
	// length is how long the fault lasts, and pause is the time from its repair to the next event.
	length, pause time.Duration
	// overlaps is true if the fault is repaired only after the next one.
	overlaps bool
	// order is the order in which the instances start, if the fault has stopped all of them.
	order []int
	// nodes is nil unless nodes stop too.
	nodes *nodeOutage
}

func pick[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }

func seconds(r *rand.Rand, all ...time.Duration) time.Duration { return pick(r, all...) * time.Second }

func newStory(seed uint64, v variant) story {
	r := rand.New(rand.NewPCG(seed, 0))
	s := story{
		seed: seed, release: pick(r, redis60, redis70, redis80, redis88, valkey81, valkey91),
		workload:  pick(r, growingKeys, fixedKeys, fixedKeys, queue, expiringKeys, expiringFields),
		dataFirst: pick(r, true, false), safeRestarts: pick(r, true, false), replicaOfInFile: pick(r, true, false),
		configRewrite: pick(r, true, false), downAfter: seconds(r, 2, 2, 5, 30),
		failoverTimeout: seconds(r, 5, 10, 60, 180), backlogTTL: seconds(r, 5, 3600, 3600),
	}
	if r.IntN(4) == 0 {
		s.safetyOption = strings.Fields(pick(r, "fence on", "keep-lost-writes on", "sync-replication on",
			"sync-replication strict", "max-failover-loss-milliseconds 5000"))
	}
	if s.workload == expiringFields && !s.release.fieldExpiry {
		s.workload = expiringKeys
	}
	s.drawInstances(r)
	if s.hasOption("strict") && (len(s.instances) < 3 || s.instances[2].priority == 0) {
		s.safetyOption[1] = "on" // Strict mode needs two promotable replicas.
	}
	if s.hasOption("sync-replication") {
		s.instances[1].priority = 100 // The in-sync set needs a member.
	}
	s.drawEvents(r)
	if v == (variant{}) {
		s.decision = s.drawDecision()
	}
	if !v.raceFree {
		s.drawComplications(v)
	}
	s.apply(v)
	// Any other setup needs the rewrite.
	s.configRewrite = s.configRewrite || !s.safeRestarts || s.replicaOfInFile
	return s
}

func (s *story) drawInstances(r *rand.Rand) {
	usual, mixed := pick(r, noPersistence, rdb, aof), r.IntN(6) == 0
	for range 2 + r.IntN(2) {
		in := instanceSetup{release: s.release, persistence: usual, priority: 100}
		if r.IntN(5) == 0 {
			in.persistence = pick(r, noPersistence, rdb, aof)
		}
		s.instances = append(s.instances, in)
	}
	if mixed {
		s.instances[1].release = s.upgrade()
	}
	if r.IntN(5) == 0 {
		s.instances[len(s.instances)-1].priority = 0
	}
}

// drawEvents draws most stories from only a few kinds of faults, so that rare ones meet.
func (s *story) drawEvents(r *rand.Rand) {
	kinds := slices.Clone(faults)
	r.Shuffle(len(kinds), func(i, j int) { kinds[i], kinds[j] = kinds[j], kinds[i] })
	kinds = kinds[:pick(r, 2, 3, 3, len(kinds))]
	for range 2 + r.IntN(3) {
		s.events = append(s.events, event{
			fault: pick(r, kinds...), target: pick(r, 0, 0, 0, 1, 2), length: seconds(r, 0, 0, 1, 4, 8, 20, 35),
			pause: seconds(r, 0, 2, 8, 15), overlaps: r.IntN(3) == 0, order: r.Perm(len(s.instances)),
		})
	}
}

func (s *story) apply(v variant) {
	if v.raceFree {
		s.safeRestarts, s.safetyOption, s.failoverTimeout = true, nil, min(s.failoverTimeout, 10*time.Second)
		s.replicaOfInFile, s.configRewrite, s.events = false, false, s.events[:2]
		for i := range s.events {
			s.events[i].overlaps, s.events[i].length = false, min(s.events[i].length, 8*time.Second)
			s.events[i].pause = 15 * time.Second
		}
	}
	if v.unguarded {
		s.safetyOption = []string{"restart-guard", "no", "quarantine", "no"}
	}
	if v.redisSentinel {
		s.safeRestarts, s.safetyOption = false, nil
	}
}

// upgrade returns the newest release that an instance of the group may run.
func (s *story) upgrade() *release {
	if s.release.next == nil {
		return s.release
	}
	return s.release.next
}

func (s *story) hasOption(word string) bool { return slices.Contains(s.safetyOption, word) }

// options returns the arguments of SENTINEL SET.
func (s *story) options() []any {
	all := []any{
		"down-after-milliseconds", s.downAfter.Milliseconds(), "failover-timeout", s.failoverTimeout.Milliseconds(),
	}
	if !s.configRewrite {
		all = append(all, "config-rewrite", "no")
	}
	if s.user != nil {
		all = append(all, "auth-user", userName, "auth-pass", userPassword)
	}
	for _, word := range s.safetyOption {
		all = append(all, word)
	}
	return all
}

// describeSetup returns the lines that describe everything but the events.
func (s *story) describeSetup() []string {
	lines := []string{
		fmt.Sprintf("data: %s; before the first sync: %t", s.workload, s.dataFirst),
		fmt.Sprintf("safe restarts: %t; with an argument: %t; replicaof in the file: %t", s.safeRestarts,
			s.safeRestarts && s.restartArgument, s.replicaOfInFile),
		fmt.Sprintf("repl-backlog-ttl: %v; small backlog: %t; a partition splits the clients: %t", s.backlogTTL,
			s.smallBacklog, s.splitsClients),
		fmt.Sprint("options: ", s.options()),
	}
	if s.user != nil {
		lines = append(lines, "the nodes connect as "+s.user.what)
	}
	for i, in := range s.instances {
		lines = append(
			lines,
			fmt.Sprintf("%c: %s, %s, priority %d", 'A'+i, in.release.name, in.persistence, in.priority),
		)
	}
	return lines
}

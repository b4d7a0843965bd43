package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/served"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

const (
	writeInterval, inspectionInterval = 250 * time.Millisecond, 2 * time.Second
	// leadIn is the time from the snapshot of the disks to the first event. It is longer than the accepted tail.
	leadIn = 15 * time.Second
)

// group plays one story. One goroutine writes, injects the faults and reads the servers, so that no write is in
// flight during a reading or a kill.
type group struct {
	*world
	number    int
	name      string
	story     story
	monitor   *monitor
	instances []*instance
	// master is the instance to which the application was last sent.
	master *instance
	// proxy is the application's connection in synchronous mode, and otherwise nil.
	proxy  *redis.Client
	ledger ledger
	// switchingOver is set from the request for a switchover until the master is replaced or fails.
	switchingOver bool
	// reversedOn is an instance that the cluster has pointed at the master and then at the unused address, or "".
	reversedOn string
	// nodesError is set if the restarted nodes had no leader at the last check.
	nodesError error
	// misjudgedBy describes the first verdict of a node that has contradicted the application, or is nil.
	misjudgedBy error
	// outageJudged and recoveryJudged are set once the nodes' verdict has been checked in a long outage, and at the end.
	outageJudged, recoveryJudged bool
	// exceptions has the rules that have excused something in this story.
	exceptions map[exception]bool

	// backedUp has the writes in the backup, and restored is set while a restore must stay in effect. undoneBy is the
	// master that has served the replaced data nevertheless, or "".
	backedUp contents
	restored bool
	undoneBy string
	// restoreError is set if the restore has failed without a documented reason.
	restoreError error

	began, inspectedAt, ackedAt, askedAt time.Time
	log                                  []logLine
	// err is the first failure of the test itself.
	err error
}

type logLine struct {
	at   time.Time
	text string
}

func (g *group) logAt(at time.Time, text string) { g.log = append(g.log, logLine{at, text}) }

func (g *group) logf(format string, args ...any) { g.logAt(time.Now(), fmt.Sprintf(format, args...)) }

// play plays a story on a new group. It keeps the servers' files if the story has a verdict.
func (w *world) play(ctx context.Context, number int, s story) result {
	g := &group{
		world: w, number: number, name: fmt.Sprintf("%d-%d", s.seed, number), story: s, monitor: w.shared,
		ledger: ledger{synchronous: s.hasOption("sync-replication")}, exceptions: map[exception]bool{},
		began: time.Now(),
	}
	r := result{story: s, verdicts: verdicts{}, exceptions: g.exceptions}
	if s.restartsNodes() {
		var err error
		if g.monitor, err = w.startCluster(ctx, g.name, g.subnet()); err != nil {
			r.verdicts[unplayable] = err.Error()
			return r
		}
	}
	err := g.setUp(ctx)
	if err == nil {
		err = g.playEvents(ctx)
	}
	if err == nil {
		err = g.judgeEnding(ctx, r.verdicts)
	}
	saved, filesErr := g.monitor.readLostWrites(g)
	g.judgeCourse(saved, r.verdicts)
	if err = cmp.Or(err, filesErr, g.err, ctx.Err()); err != nil {
		r.verdicts[unplayable] = err.Error()
	}
	g.monitor.logDecisions(ctx, g)
	r.log, r.outageJudged, r.recoveryJudged = g.formatLog(), g.outageJudged, g.recoveryJudged
	if err := g.tearDown(ctx, len(r.verdicts) > 0); err != nil && r.verdicts[unplayable] == "" {
		r.verdicts[unplayable] = err.Error()
	}
	return r
}

// subnet returns the first three parts of the addresses of the group.
func (g *group) subnet() string { return fmt.Sprintf("127.%d.%d.", 1+g.number/250%250, g.number%250) }

func (g *group) setUp(ctx context.Context) (err error) {
	for _, setup := range g.story.instances {
		if err := g.startInstance(ctx, setup); err != nil {
			return err
		}
	}
	if err := lab.Poll.Until(ctx, func(ctx context.Context) error {
		g.inspect(ctx)
		if slices.ContainsFunc(g.master.peers(), func(in *instance) bool { return !in.followsMaster() }) {
			return errors.New("a link is down")
		}
		return nil
	}); err != nil {
		return err
	}
	if err := errors.Join(g.fill(ctx), g.monitor.add(ctx, g)); err != nil {
		return err
	}
	if g.story.hasOption("sync-replication") {
		if g.proxy, err = g.monitor.addProxy(ctx, g); err != nil {
			return err
		}
	}
	if err := g.prepareDecision(ctx); err != nil {
		return err
	}
	// Equal snapshots would hide a resync from the older of two rolled-back disks.
	for _, i := range g.story.events[0].order {
		g.pass(ctx, 2*writeInterval)
		err = errors.Join(err, g.instances[i].snapshotDisk(ctx))
	}
	g.pass(ctx, leadIn)
	g.began, g.log = time.Now(), nil
	return err
}

// startInstance adds an instance, and gives it its first role.
func (g *group) startInstance(ctx context.Context, setup instanceSetup) error {
	in, err := g.addInstance(setup)
	if err != nil {
		return err
	}
	if err := in.start(ctx); err != nil {
		return err
	}
	if g.master != nil {
		return in.client.Do(ctx, "REPLICAOF", g.master.host, redisPort).Err()
	}
	g.master = in
	if err := in.client.Do(ctx, "REPLICAOF", "NO", "ONE").Err(); err != nil || !g.story.dataFirst {
		return err
	}
	return g.fill(ctx)
}

// fill makes the initial writes, unless that has been done.
func (g *group) fill(ctx context.Context) error {
	for len(g.ledger.writes) <= initialWrites {
		if err := g.write(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (g *group) tearDown(ctx context.Context, keepFiles bool) error {
	var err error
	if g.story.restartsNodes() {
		err = g.monitor.close(keepFiles)
	} else {
		err = g.monitor.remove(ctx, g)
	}
	if g.proxy != nil {
		err = errors.Join(err, g.proxy.Close())
	}
	for _, in := range g.instances {
		if err = errors.Join(err, in.Kill(), in.client.Close()); !keepFiles {
			err = errors.Join(err, os.RemoveAll(in.path("")))
		}
	}
	return err
}

// pass lets the application write for a while, and keeps reading the servers.
func (g *group) pass(ctx context.Context, d time.Duration) {
	for until := time.Now().Add(d); time.Now().Before(until) && ctx.Err() == nil; wait.Sleep(ctx, writeInterval) {
		if time.Since(g.inspectedAt) >= inspectionInterval {
			g.inspect(ctx)
		}
		wrongVerdict := g.checkOutage(ctx)
		if g.lookUpMaster(ctx); g.master.responds() {
			_ = g.write(ctx) // Writes fail during faults.
		}
		if wrongVerdict != nil && !g.acceptsWrites() && g.misjudgedBy == nil {
			g.misjudgedBy = fmt.Errorf("the application has failed for %v, but %w", served.FailingLimit, wrongVerdict)
			g.logf("  %v", g.misjudgedBy)
		}
		for _, in := range g.master.peers() {
			if in.hasOwnClient && in.responds() {
				if w, err := g.story.write(ctx, in.client, &g.ledger); err == nil {
					in.acknowledge(w)
				}
			}
		}
	}
}

func (g *group) lookUpMaster(ctx context.Context) {
	addr, _ := lab.LookUp(ctx, g.monitor.clients[0], g.name) // After an error, the application keeps its address.
	for _, in := range g.master.peers() {
		if addr == in.host+":"+redisPort {
			if !g.switchingOver {
				g.ledger.acceptTail(g.master.name, time.Now())
			}
			g.master, g.switchingOver = in, false
			g.logf("  the application is sent to %s", in.name)
		}
	}
}

func (g *group) write(ctx context.Context) error {
	w, err := g.story.write(ctx, cmp.Or(g.proxy, g.master.client), &g.ledger)
	if err != nil {
		return err
	}
	if g.proxy != nil { // The proxy may have waited for a new master.
		g.lookUpMaster(ctx)
	}
	g.ackedAt = w.ackedAt
	g.master.acknowledge(w)
	for _, in := range g.instances {
		if !in.followsMaster() || !in.responds() || in.linksBroken || g.master.linksBroken {
			in.unprovenAt = w.ackedAt
		}
	}
	return nil
}

// acknowledge records that the instance has accepted a write.
func (in *instance) acknowledge(w *write) {
	nthInPartition := 0
	if in.partitioned {
		if in.partitionCommands == 0 {
			in.commandsPerWrite = in.group.ledger.commandsPerWrite(w.ackedAt)
		}
		in.partitionCommands += 1 + w.consumed
		nthInPartition = int(math.Ceil(float64(in.partitionCommands) / in.commandsPerWrite))
	}
	in.group.ledger.acknowledge(w, in.name, nthInPartition)
	if in.contents != nil {
		in.contents[w.id] = true
	}
}

// formatLog returns the log in the order of time, with the names of the instances in place of their addresses.
func (g *group) formatLog() (lines []string) {
	var names []string
	for _, in := range g.instances {
		names = append(names, in.host+":"+redisPort, in.name, in.host, in.name)
	}
	replacer := strings.NewReplacer(names...)
	slices.SortStableFunc(g.log, func(a, b logLine) int { return a.at.Compare(b.at) })
	for _, line := range g.log {
		lines = append(lines, line.at.Format("15:04:05.0 ")+replacer.Replace(line.text))
	}
	return lines
}

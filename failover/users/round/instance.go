package round

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/users"
	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// namePrefix starts the names of the replicator's connections. A random part follows.
	namePrefix = "sentineld-users:"
	// timePerWrite is added to [instance.timeout] for each user that a step writes.
	timePerWrite = 2 * time.Millisecond
	// maxSilence is how long a probe may be unanswered before a round skips the instance. It is shorter than
	// [instance.timeout], so that a frozen instance delays one round and not the next one too.
	maxSilence = detector.InspectionTimeout / 2
	// retryInterval is how often a failed save and the rejected users are tried again.
	retryInterval = 10 * time.Second
	// failureGrace is how long a responding instance may fail before that is a problem.
	failureGrace = 3 * time.Second
)

// errSkipped marks the failures that other findings report, and that are no problem of the replication of users.
var errSkipped = errors.New("it does not respond, or does not belong to the group")

// instance is the leader's state for one instance. It is used by one goroutine at a time.
type instance struct {
	env   Env
	group *Group
	addr  raftfsm.Addr
	// conn is nil if there is no connection. It stays open, so that it still works after a change that locks
	// out the nodes. isExclusive is set once it is the only connection of a replicator.
	conn        Conn
	connName    string
	connOptions raftfsm.Options
	isExclusive bool

	process users.Process
	history users.History
	// received is the version of the committed users with which the instance was last updated.
	received uint64
	// hasChanged is set once the process has listed other users than at first.
	hasChanged bool
	// listed is the latest list that has been read.
	listed redisacl.List
	// isSaved is set if the aclfile, if any, has the users of the process. saveErr is the last failure to write it.
	isSaved      bool
	saveErr      error
	retryAt      time.Time
	failingSince time.Time

	// These fields describe the present round. The login is read only if the source has changes. isDangerous is
	// set for a source with a withheld change. needsCommit is set for a new source that already has changes.
	login         redisacl.Login
	err, loginErr error
	problems      []users.Problem
	isDangerous   bool
	needsCommit   bool
}

// fail ends the instance's part in the round if err is not nil.
func (in *instance) fail(err error) {
	if in.err = err; err != nil && !isReply(err) {
		in.disconnect()
	}
}

func isReply(err error) bool { return errors.As(err, new(redisconn.ReplyError)) }

func (in *instance) disconnect() {
	if in.conn != nil {
		_ = in.conn.Close() // No command is in flight.
	}
	in.conn, in.isExclusive = nil, false
}

// timeout returns the time limit of one step of a round.
func (in *instance) timeout() time.Duration {
	o, _ := in.env.Instances.Observe(in.addr)
	return o.Timeout(detector.InspectionTimeout)
}

// read lists the users of the process that this node's probes have identified as a member of the group.
func (in *instance) read(ctx context.Context, m *raftfsm.Master) error {
	v := observed.View{
		State: in.env.Log.State(), Master: m, Now: in.env.Scheduler.Now(),
		Observe: observed.Memoize(in.env.Instances.Observe, len(m.Instances)),
	}
	o, _ := v.Observe(in.addr)
	if !v.Responds(in.addr) || o.Info == nil || o.ReplyDelay(v.Now) > maxSilence ||
		lineage.IsForeign(v, *m.InstanceRef(in.addr), o.Info) {
		return errSkipped
	}
	if !users.IsSupported(o.Info.Release()) {
		return fmt.Errorf("it runs %s, but the option needs Redis 7.0 or later", o.Info.Release())
	}
	ctx, cancel := in.env.Scheduler.WithTimeout(ctx, in.timeout())
	defer cancel()
	if in.conn != nil && in.process.RunID == o.Info.RunID && in.connOptions.Equal(m.Options) {
		if err := in.list(ctx); err == nil || ctx.Err() != nil || isReply(err) {
			return err
		}
		// Redis has closed the connection, as it does in a failover.
	}
	if err := in.connect(ctx, m); err != nil {
		return err
	}
	if in.process.RunID != o.Info.RunID {
		return errSkipped
	}
	return in.list(ctx)
}

// list reads the users. Every change makes the aclfile outdated, including one that the leader has not written.
func (in *instance) list(ctx context.Context) error {
	listed, err := in.conn.Users(ctx)
	if err != nil {
		return err
	}
	if !slices.Equal(listed.Users, in.listed.Users) {
		in.isSaved, in.hasChanged = false, in.listed.Users != nil
	}
	in.listed, in.history = listed, in.history.AfterList(listed.Users)
	return nil
}

// connect replaces the connection, and forgets everything about an earlier process.
func (in *instance) connect(ctx context.Context, m *raftfsm.Master) error {
	in.disconnect()
	name := namePrefix + rand.Text()
	conn, err := in.env.Instances.Dial(ctx, redisconn.TargetOf(m, in.addr), name)
	if err != nil {
		return err
	}
	info, err := conn.Info(ctx)
	if err != nil {
		_ = conn.Close() // The first error is the one to report.
		return err
	}
	in.conn, in.connName, in.connOptions = conn, name, m.Options
	if info.RunID != in.process.RunID {
		in.process = users.Process{Addr: in.addr, RunID: info.RunID, Release: info.Release()}
		in.listed, in.isSaved, in.saveErr = redisacl.List{}, false, nil
	}
	return nil
}

// lockOutOthers confirms the leadership, closes the connections of all other replicators, and lists the users
// again. It does so once per connection. A late write of a former leader to the source would otherwise
// count as a change.
func (in *instance) lockOutOthers(ctx context.Context) error {
	if in.isExclusive {
		return nil
	}
	ctx, cancel := in.env.Scheduler.WithTimeout(ctx, in.timeout())
	defer cancel()
	if err := in.conn.SetName(ctx, in.connName); err != nil {
		return err
	}
	if err := in.env.Log.Verify(ctx); err != nil {
		return err
	}
	clients, err := in.conn.ControlClients(ctx, namePrefix)
	for _, id := range slices.Sorted(maps.Keys(clients)) {
		if clients[id] != in.connName {
			err = cmp.Or(err, in.conn.KillClient(ctx, id))
		}
	}
	if err == nil {
		err = in.list(ctx)
	}
	in.isExclusive = err == nil
	return err
}

// update brings the committed users to an instance that has been read, and saves them. m is the latest state
// of the group, or nil if the replication of its users has stopped during the round.
func (in *instance) update(ctx context.Context, m *raftfsm.Master) error {
	if m == nil {
		return nil
	}
	if roles := in.listed.Roles; len(roles) > 0 {
		in.addProblem(users.HasRoles, raftfsm.JoinUserNames(roles))
	}
	isSource := in.addr == m.Address && m.IsUserSource(in.process.RunID)
	if isSource {
		in.process = in.process.AsSource(in.listed.Users)
		in.problems = append(in.problems, users.SourceProblems(m)...)
	}
	if !users.MayWrite(m, in.addr) {
		in.process = in.process.WithoutPlan(m, in.listed.Users)
		if !isSource && in.process.MayBecomeSourceUnchanged(m, in.listed.Users) {
			return in.becomeSourceUnchanged(ctx, m)
		}
		return nil
	}
	now := in.env.Scheduler.Now()
	retries := !now.Before(in.retryAt)
	if retries {
		in.process, in.retryAt = in.process.WithoutRejections(), now.Add(retryInterval)
	}
	if !isSource {
		if err := in.receive(ctx, m); err != nil || in.needsCommit {
			return err
		}
	}
	if !in.isSaved && !in.isDangerous && (in.saveErr == nil || retries) {
		in.saveErr = in.save(ctx, m)
		in.isSaved = in.saveErr == nil
	}
	if in.saveErr != nil {
		in.addProblem(users.NotSaved, describe(in.saveErr))
	}
	in.received = m.RedisUsers.Version
	return nil
}

// save brings the aclfile up to date, if the instance has one.
func (in *instance) save(ctx context.Context, m *raftfsm.Master) error {
	if err := users.CheckSavable(in.listed.Users); err != nil {
		return err
	}
	if !in.hasChanged && in.process.KeepsOriginalFile(m, in.listed.Users) {
		return nil
	}
	ctx, cancel := in.env.Scheduler.WithTimeout(ctx, in.timeout())
	defer cancel()
	return in.conn.SaveUsers(ctx)
}

// becomeSourceUnchanged makes a master the source whose users must not be written now.
func (in *instance) becomeSourceUnchanged(ctx context.Context, m *raftfsm.Master) error {
	if err := in.lockOutOthers(ctx); err != nil || !in.process.MayBecomeSourceUnchanged(m, in.listed.Users) {
		return err
	}
	return in.receive(ctx, m)
}

// receive writes the users that differ from the committed ones. It makes the master the source afterwards.
func (in *instance) receive(ctx context.Context, m *raftfsm.Master) error {
	plan, err := in.carryOutPlan(ctx, m)
	if err == nil && plan.IsPartial {
		plan, err = in.carryOutPlan(ctx, m)
	}
	if err != nil {
		return err
	}
	if plan.IsPartial {
		return errors.New("the nodes' Redis user was changed while it was being written")
	}
	in.problems = append(in.problems, in.process.Problems(plan)...)
	if in.addr != m.Address {
		return nil
	}
	c := in.process.MakeSource(m, plan)
	c.Reinstated = users.LostRevocations(m, plan, in.group.sourceChanges)
	if err := in.group.commit(ctx, m, c); err != nil {
		return err
	}
	if m = in.group.master(); m != nil && m.RedisUsers != nil {
		in.group.sourceChanges = users.Changes(m, in.listed.Users)
		in.needsCommit = len(in.group.sourceChanges) > 0
	}
	return nil
}

// carryOutPlan sends the writes of the next plan, and records the changes that they have reverted. Access
// that they put back is recorded first, because the writes destroy the evidence.
func (in *instance) carryOutPlan(ctx context.Context, m *raftfsm.Master) (users.Plan, error) {
	plan := in.process.Plan(m, in.listed.Users)
	if !in.isExclusive && (in.addr == m.Address || len(plan.Writes) > 0) {
		if err := in.lockOutOthers(ctx); err != nil {
			return plan, err
		}
		plan = in.process.Plan(m, in.listed.Users)
	}
	if c := in.history.Reinstate(m, in.process, plan, in.env.Scheduler.Now()); c != nil {
		if err := in.report(ctx, c); err != nil {
			return plan, err
		}
	}
	rejections, err := in.write(ctx, m, plan.Writes)
	if err != nil {
		if !isReply(err) {
			in.history = users.History{} // Any of the writes may have arrived.
		}
		in.process = in.process.AfterFailure(plan)
		return plan, err
	}
	in.process = in.process.After(plan, rejections, in.listed.Users)
	in.history = in.history.AfterPlan(m, in.process, plan)
	if len(plan.Reverted) == 0 {
		return plan, nil
	}
	c := &raftlogv1.RevertedRedisUsers{Master: m.Name, Instance: in.addr.Proto()}
	for _, name := range plan.Reverted {
		c.Names = append(c.Names, []byte(name))
	}
	return plan, in.report(ctx, c)
}

func (in *instance) report(ctx context.Context, c *raftlogv1.RevertedRedisUsers) error {
	return in.env.Log.Commit(ctx,
		&raftlogv1.Command{Op: &raftlogv1.Command_RevertedRedisUsers{RevertedRedisUsers: c}})
}

// write sends the writes and the fallbacks for the rejected ones, and then lists the users again.
func (in *instance) write(
	ctx context.Context, m *raftfsm.Master, writes []users.Write,
) (rejections []string, err error) {
	if len(writes) == 0 {
		return nil, nil
	}
	ctx, cancel := in.env.Scheduler.WithTimeout(ctx, in.timeout()+time.Duration(len(writes))*timePerWrite)
	defer cancel()
	var commands, fallbacks [][]string
	for _, w := range writes {
		commands = append(commands, w.Arguments())
	}
	before := in.listed.Users
	if rejections, err = in.conn.ChangeUsers(ctx, commands); err != nil {
		return nil, err
	}
	for i, w := range writes {
		if fallback := w.FallbackArguments(); rejections[i] != "" && fallback != nil {
			fallbacks = append(fallbacks, fallback)
		}
	}
	if _, err := in.conn.ChangeUsers(ctx, fallbacks); err != nil {
		return nil, err
	}
	if err := in.list(ctx); err != nil {
		return nil, err
	}
	if changes := raftfsm.DescribeUserChanges(before, in.listed.Users); changes != "" {
		in.env.Logger.Info("updated the Redis users", "master", m.Name, "instance", in.addr.String(),
			"changes", changes)
	}
	return rejections, nil
}

func (in *instance) addProblem(kind users.ProblemKind, detail string) {
	in.problems = append(in.problems, users.Problem{Kind: kind, Instance: in.addr, Detail: detail})
}

// finishRound returns the problems of the instance. A failure is one only if it lasts.
func (in *instance) finishRound() []users.Problem {
	switch now := in.env.Scheduler.Now(); {
	case in.err == nil || errors.Is(in.err, errSkipped):
		in.failingSince = time.Time{}
	case in.failingSince.IsZero():
		in.failingSince = now
	case now.Sub(in.failingSince) >= failureGrace:
		in.addProblem(users.Inaccessible, describe(in.err))
	}
	return in.problems
}

// describe returns the text of an error for a finding.
func describe(err error) string { return redisacl.Redact(redisconn.DescribeError(err)) }

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/api/client"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/writer"
)

// writeMargin is how long is written before the command, and after the switchover has ended.
const writeMargin = 500 * time.Millisecond

// switchoverResults is what the rounds of planned switchovers gave.
type switchoverResults struct {
	// all are the writes of all rounds that were acknowledged; lost are those that were not there after their round, and those
	// that were not there in the end, refused the writes that failed for the applications.
	all           []writer.Write
	lost, refused int
	fullSyncs     int
	// paused: the old master's writes are, or nobody is the master, until the new one takes writes; untold is from the same moment
	// until it is announced to clients. outages are by application.
	paused, unannounced, answers []time.Duration
	outages                      [2][]time.Duration
}

// benchSwitchovers moves one group's master in every round, while an application writes.
func benchSwitchovers(ctx context.Context, binary string, rounds int, progress io.Writer) (string, error) {
	s, err := lab.New("")
	if err != nil {
		return "", err
	}
	defer func() { _ = s.Close() }()
	o, err := newSentineld(s, binary, "default")
	if err != nil {
		return "", withLogs(s, err)
	}
	l, err := s.StartSite(ctx, o)
	if err != nil {
		return "", withLogs(s, err)
	}
	cluster, err := client.Dial(o.GRPCAddrs())
	if err != nil {
		return "", err
	}
	defer func() { _ = cluster.Close() }()
	var r switchoverResults
	if err := r.rounds(ctx, l, cluster, rounds, progress); err != nil {
		return "", withLogs(s, err)
	}
	return r.table(progress), nil
}

func (r *switchoverResults) rounds(ctx context.Context, l *lab.Site, cluster *client.Client, rounds int, progress io.Writer) error {
	if err := l.Settle(ctx); err != nil {
		return err
	}
	before, err := l.Group.FullSyncs(ctx)
	if err != nil {
		return err
	}
	for i := range rounds {
		if err := settle(ctx, l); err != nil {
			return fmt.Errorf("before round %d: %w", i+1, err)
		}
		row, err := r.round(ctx, l, cluster, i+1)
		if err != nil {
			return fmt.Errorf("round %d: %w", i+1, err)
		}
		fmt.Fprintf(progress, "switchover %2d/%d: paused %s ms, switched after %s ms, outages %s and %s ms, answers %s ms; of %d writes %d lost so far, %d refused; ended at%s\n",
			i+1, rounds, formatTenths(r.paused[i]), formatTenths(r.unannounced[i]), formatTenths(r.outages[0][i]), formatTenths(r.outages[1][i]), formatTenths(r.answers[i]), len(r.all), r.lost, r.refused, formatStepTimes(row.GetSteps()))
	}
	if err := settle(ctx, l); err != nil {
		return fmt.Errorf("after the last round: %w", err)
	}
	after, err := l.Group.FullSyncs(ctx)
	if err != nil {
		return err
	}
	r.fullSyncs = after - before
	master := l.Master.Client
	gone, err := writer.Missing(ctx, master, r.all)
	if err != nil {
		return err
	}
	r.lost = max(r.lost, len(gone))
	if len(gone) > 0 {
		return nil // it sees
	}
	return verifyLossCheck(ctx, master, r.all)
}

// round is one switchover, and gives its record. What was acknowledged in it is read back from the new master.
func (r *switchoverResults) round(ctx context.Context, l *lab.Site, cluster *client.Client, n int) (*sentinelv1.Failover, error) {
	ctx, cancel := context.WithTimeout(ctx, lab.Limit)
	defer cancel()
	w := startApplications(ctx, cluster, n)
	time.Sleep(writeMargin)
	began := time.Now()
	answers, row, err := switchOver(ctx, l, cluster, fmt.Sprintf("bench-%d", n))
	time.Sleep(writeMargin)
	if err := errors.Join(err, w.end()); err != nil {
		return nil, err
	}
	paused, unannounced, err := pauseOf(row.GetSteps())
	if err != nil {
		return nil, err
	}
	for i := range r.outages {
		outage, err := workerOutage(w.writers[i].Acknowledged(), began, w.ended)
		if err != nil {
			return nil, err
		}
		r.outages[i] = append(r.outages[i], outage)
	}
	if err := l.Settle(ctx); err != nil {
		return nil, err
	}
	if to := net.JoinHostPort(row.GetTo().GetHost(), strconv.Itoa(int(row.GetTo().GetPort()))); to != l.Master.Addr() {
		return nil, fmt.Errorf("the record says that the master went to %s; it is at %s", to, l.Master.Addr())
	}
	acked, refused := w.writes()
	gone, err := writer.Missing(ctx, l.Master.Client, acked)
	if err != nil {
		return nil, err
	}
	r.all, r.lost, r.refused = append(r.all, acked...), r.lost+len(gone), r.refused+refused
	r.paused, r.unannounced, r.answers = append(r.paused, paused), append(r.unannounced, unannounced), append(r.answers, answers)
	return row, nil
}

// switchOver orders a switchover and follows it to its end. answers is from just before the order to the last node's first
// answer with the new address.
func switchOver(ctx context.Context, l *lab.Site, cluster *client.Client, id string) (answers time.Duration, row *sentinelv1.Failover, err error) {
	answers, err = measureAddressChange(ctx, l.Master.Addr(), l.Addrs(), func() error {
		_, err := cluster.Switchover(ctx, &sentinelv1.SwitchoverMasterRequest{Name: lab.MasterName, RequestId: id})
		if err != nil {
			return err
		}
		for m, err := range cluster.WatchOperation(ctx, id) {
			if err != nil {
				return err
			}
			row = m.GetFailover()
		}
		if row.GetOutcome() != sentinelv1.FailoverOutcome_FAILOVER_OUTCOME_COMPLETED {
			return fmt.Errorf("it ended as %v: %s", row.GetOutcome(), row.GetEndReason())
		}
		return nil
	})
	return answers, row, err
}

// pauseOf is from the beginning of the step that pauses writes to the end of the one that makes the new master, which takes
// writes then, and to that of the one that announces it to clients: those whose writes wait at the old master are let go upon it.
func pauseOf(steps []*sentinelv1.Step) (paused, unannounced time.Duration, err error) {
	from, made, announced := -1.0, -1.0, -1.0
	for _, s := range steps {
		switch s.GetName() {
		case raftfsm.StepPause:
			from = s.GetAtMs() - s.GetTookMs()
		case raftfsm.StepPromote:
			made = s.GetAtMs()
		case raftfsm.StepSwitch:
			announced = s.GetAtMs()
		}
	}
	if from < 0 || made < from || announced < made {
		return 0, 0, fmt.Errorf("the record does not tell when writes were paused, the new master made, and clients informed: %v", steps)
	}
	return time.Duration((made - from) * float64(time.Millisecond)), time.Duration((announced - from) * float64(time.Millisecond)), nil
}

// formatStepTimes shows each step when it ended, in milliseconds from the decision.
func formatStepTimes(steps []*sentinelv1.Step) string {
	var b strings.Builder
	for _, s := range steps {
		fmt.Fprintf(&b, " %s %.1f", s.GetName(), s.GetAtMs())
	}
	return b.String()
}

// table returns the results in Markdown, and reports missed targets on progress.
func (r *switchoverResults) table(progress io.Writer) string {
	ms := func(n int) time.Duration { return time.Duration(n) * time.Millisecond }
	var b strings.Builder
	b.WriteString("| Measurement | sentineld |\n|---|---|\n")
	fmt.Fprintf(&b, "| Acknowledged writes lost | **%d** of %d |\n", r.lost, len(r.all))
	checkTarget(progress, "lost writes", "0", r.lost == 0)
	for _, row := range []struct {
		what string
		row
		took []time.Duration
	}{
		{"From pausing writes until the new master accepts writes (`promote`)", row{median: ms(10), max: ms(50)}, r.paused},
		{"From pausing writes until the new master is announced and waiting clients are released (`switch`)", row{}, r.unannounced},
		{"Write outage of a client that uses the watch stream (`api/client/goredis`)", row{median: ms(25), max: ms(150)}, r.outages[0]},
		{"Write outage with go-redis's default `MinRetryBackoff` (8 ms) and `MaxRetries` (3)", row{}, r.outages[1]},
		{"From the command until every node returns the new address", row{median: ms(80)}, r.answers},
	} {
		res := result{row: row.row, ours: row.took}
		least, median, most := quantiles(row.took)
		checkTarget(progress, row.what, res.targetText(), res.meetsTarget())
		fmt.Fprintf(&b, "| %s | %s / **%s** / %s |\n", row.what, formatTenths(least), formatTenths(median), formatTenths(most))
	}
	fmt.Fprintf(&b, "| Full resyncs caused | **%d** |\n", r.fullSyncs)
	checkTarget(progress, "full resyncs", "0", r.fullSyncs == 0)
	fmt.Fprintf(&b, "| Writes that failed after go-redis's retries | %d |\n", r.refused)
	return b.String()
}

// formatTenths is in milliseconds.
func formatTenths(d time.Duration) string { return fmt.Sprintf("%.1f", float64(d.Microseconds())/1000) }

package main

import (
	"context"
	"errors"
	"fmt"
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

// writeMargin is how long the applications write before and after a switchover.
const writeMargin = 500 * time.Millisecond

// switchoverResults contains the results of all switchover rounds.
type switchoverResults struct {
	// all contains the acknowledged writes of all rounds. lost counts those that were missing after
	// their round or at the end, and refused counts the writes that failed.
	all           []writer.Write
	lost, refused int
	fullSyncs     int
	// paused is the time from pausing writes until the new master accepts them, and unannounced the
	// time from the same start until the new master is announced. answers is the time from the
	// command until every node returns the new address. outages has one list per application.
	paused, unannounced, answers []time.Duration
	outages                      [applicationCount][]time.Duration
}

// benchSwitchovers runs one switchover per round while applications write, and returns a Markdown
// table.
func benchSwitchovers(ctx context.Context, binary string, rounds int, progress *progressLog) (string, error) {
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

func (r *switchoverResults) rounds(
	ctx context.Context,
	l *lab.Site,
	cluster *client.Client,
	rounds int,
	progress *progressLog,
) error {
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
		fmt.Fprintf(
			progress,
			"switchover %2d/%d: paused %s ms, switched after %s ms, outages %s, %s and %s ms, answers %s ms; of %d writes %d lost so far, %d refused; ended at%s\n",
			i+1,
			rounds,
			formatTenths(r.paused[i]),
			formatTenths(r.unannounced[i]),
			formatTenths(r.outages[0][i]),
			formatTenths(r.outages[1][i]),
			formatTenths(r.outages[2][i]),
			formatTenths(r.answers[i]),
			len(r.all),
			r.lost,
			r.refused,
			formatStepTimes(row.GetSteps()),
		)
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
		return nil // the check evidently detects lost writes
	}
	return verifyLossCheck(ctx, master, r.all)
}

// round runs one switchover and returns its record. It verifies the round's acknowledged writes on
// the new master.
func (r *switchoverResults) round(
	ctx context.Context,
	l *lab.Site,
	cluster *client.Client,
	n int,
) (*sentinelv1.Failover, error) {
	ctx, cancel := context.WithTimeout(ctx, lab.Limit)
	defer cancel()
	w := startApplications(ctx, cluster, l.Addrs(), n)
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
		return nil, fmt.Errorf("the record has the new master %s, but the master is %s", to, l.Master.Addr())
	}
	acked, refused := w.writes()
	gone, err := writer.Missing(ctx, l.Master.Client, acked)
	if err != nil {
		return nil, err
	}
	r.all, r.lost, r.refused = append(r.all, acked...), r.lost+len(gone), r.refused+refused
	r.paused, r.unannounced, r.answers = append(r.paused, paused), append(r.unannounced, unannounced),
		append(r.answers, answers)
	return row, nil
}

// switchOver requests a switchover and waits until it finishes. answers is the time from just
// before the request until the last node returns the new address.
func switchOver(
	ctx context.Context,
	l *lab.Site,
	cluster *client.Client,
	id string,
) (answers time.Duration, row *sentinelv1.Failover, err error) {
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
			return fmt.Errorf("the switchover finished as %v: %s", row.GetOutcome(), row.GetEndReason())
		}
		return nil
	})
	return answers, row, err
}

// pauseOf returns two durations that start when the pause step begins. paused lasts until the
// promote step has finished, when the new master accepts writes. unannounced lasts until the switch
// step has finished, which releases the clients that wait at the old master.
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
		return 0, 0,
			fmt.Errorf(
				"the record is missing the time of the pause, promote or switch step: %v",
				steps,
			)
	}
	return time.Duration((made - from) * float64(time.Millisecond)),
		time.Duration((announced - from) * float64(time.Millisecond)), nil
}

// formatStepTimes lists when each step finished, in milliseconds since the decision.
func formatStepTimes(steps []*sentinelv1.Step) string {
	var b strings.Builder
	for _, s := range steps {
		fmt.Fprintf(&b, " %s %.1f", s.GetName(), s.GetAtMs())
	}
	return b.String()
}

// table returns the results in Markdown, and records missed targets in progress.
func (r *switchoverResults) table(progress *progressLog) string {
	ms := func(n int) time.Duration { return time.Duration(n) * time.Millisecond }
	var b strings.Builder
	b.WriteString("| Measurement | sentineld |\n|---|---|\n")
	fmt.Fprintf(&b, "| Acknowledged writes lost | **%d** of %d |\n", r.lost, len(r.all))
	progress.checkTarget("lost writes", "0", r.lost == 0)
	for _, row := range []struct {
		what string
		row
		took []time.Duration
	}{
		{
			"From pausing writes until the new master accepts writes (`promote`)",
			row{median: ms(10), max: ms(50)},
			r.paused,
		},
		{
			"From pausing writes until the new master is announced and waiting clients are released (`switch`)",
			row{},
			r.unannounced,
		},
		{
			"Write outage of a client that uses the watch stream (`api/client/goredis`)",
			row{median: ms(25), max: ms(150)},
			r.outages[0],
		},
		{"Write outage with go-redis's default `MinRetryBackoff` (8 ms) and `MaxRetries` (3)", row{}, r.outages[1]},
		{"Write outage of a Sentinel client (go-redis `FailoverClient` with default options)", row{}, r.outages[2]},
		{"From the command until every node returns the new address", row{median: ms(80)}, r.answers},
	} {
		res := result{row: row.row, ours: row.took}
		least, median, most := quantiles(row.took)
		progress.checkTarget(row.what, res.targetText(), res.meetsTarget())
		fmt.Fprintf(&b, "| %s | %s / **%s** / %s |\n", row.what, formatTenths(least), formatTenths(median),
			formatTenths(most))
	}
	fmt.Fprintf(&b, "| Full resyncs caused | **%d** |\n", r.fullSyncs)
	progress.checkTarget("full resyncs", "0", r.fullSyncs == 0)
	fmt.Fprintf(&b, "| Writes that failed after go-redis's retries | %d |\n", r.refused)
	return b.String()
}

// formatTenths formats d in milliseconds with one decimal place.
func formatTenths(d time.Duration) string { return fmt.Sprintf("%.1f", float64(d.Microseconds())/1000) }

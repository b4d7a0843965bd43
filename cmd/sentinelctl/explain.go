package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/render"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func (a *app) ckquorumCmd() *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:               "ckquorum NAME | --all",
		Short:             "Check whether a failover would succeed if the master died now; exit 5 if not",
		Args:              args(0, 1),
		ValidArgsFunction: a.completeMaster,
		RunE: func(cmd *cobra.Command, args []string) error {
			r := a.reading()
			names, err := a.names(cmd.Context(), all, args, usage(cmd))
			if err != nil {
				return err
			}
			var answers []*sentinelv1.CheckQuorumResponse
			for _, name := range names {
				answer, err := r.ckquorum(cmd.Context(), name)
				if err != nil {
					return err
				}
				answers = append(answers, answer)
			}
			return a.printQuorum(r, names, answers, all)
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "all masters")
	return cmd
}

func (r *reading) ckquorum(ctx context.Context, name string) (*sentinelv1.CheckQuorumResponse, error) {
	return read(ctx, r, calls.CheckQuorum, &sentinelv1.CheckQuorumRequest{Name: name})
}

// printQuorum writes one answer as it is, several as a list with their names.
func (a *app) printQuorum(r *reading, names []string, answers []*sentinelv1.CheckQuorumResponse, all bool) error {
	defer r.mark()
	bad := 0
	t := render.NewTable("NAME", "OK", "USABLE", "VOTERS", "QUORUM", "MESSAGE")
	var list []byte
	for i, answer := range answers {
		if !answer.GetOk() {
			bad++
		}
		t.Add(names[i], yesNo(answer.GetOk()), answer.GetUsable(), answer.GetVoters(), answer.GetQuorum(), answer.GetMessage())
		if i > 0 {
			list = append(list, ',')
		}
		list = append(sentinelv1.AppendJSONString(append(list, `{"name":`...), names[i]), ',')
		list = append(list, sentinelv1.JSON(answer)[1:]...)
	}
	var err error
	switch {
	case !a.set.json():
		err = t.Write(a.stdout)
	case all:
		err = a.writeJSON(fmt.Appendf(nil, `{"masters":[%s],"local":%t}`, list, r.local()))
	default:
		err = a.print(answers[0], nil, key{"local", r.local()})
	}
	if err != nil || bad == 0 {
		return err
	}
	return checkf("no failover could succeed now for %d of %d", bad, len(answers))
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

func (a *app) explainCmd() *cobra.Command {
	return &cobra.Command{
		Use:               "explain NAME",
		Short:             "Show which replica would be promoted now, and why each other would not; exit 5 if a failover could not happen",
		Args:              args(1, 1),
		ValidArgsFunction: a.completeMaster,
		RunE: func(cmd *cobra.Command, args []string) error {
			r := a.reading()
			answer, err := read(cmd.Context(), r, calls.ExplainMaster, &sentinelv1.ExplainMasterRequest{Name: args[0]})
			if err != nil {
				return err
			}
			if v := r.verdict(cmd.Context(), args[0]); a.set.json() {
				err = r.print(answer, nil, verdictKey(v))
			} else {
				err = r.printExplanation(answer, v)
			}
			if err != nil {
				return err
			}
			if !answer.GetCanFailover() {
				return checkf("no automatic failover of %s could happen now", args[0])
			}
			return nil
		},
	}
}

func (r *reading) printExplanation(e *sentinelv1.ExplainMasterResponse, v *sentinelv1.Verdict) error {
	defer r.mark()
	if err := r.a.printVerdict(v); err != nil {
		return err
	}
	if err := explainTable(e).Write(r.a.stdout); err != nil {
		return err
	}
	if len(e.GetCandidates()) == 0 {
		return nil
	}
	if _, err := fmt.Fprintln(r.a.stdout); err != nil {
		return err
	}
	return candidateTable(e.GetCandidates()).Write(r.a.stdout)
}

// explainTable says first what can be done and what cannot, and why.
func explainTable(e *sentinelv1.ExplainMasterResponse) *render.Table {
	t := render.NewTable()
	winner := "nobody"
	if e.GetWinner() != nil {
		winner = client.HostPort(e.GetWinner())
	}
	t.Add("would win", winner)
	t.Add("would lose", render.Loss(e.GetPredictedLossKind(), e.GetPredictedLossBytes()))
	addPlanned(t, e)
	for _, kind := range []struct {
		name     string
		blockers []*sentinelv1.Blocker
	}{{"failover", e.GetFailoverBlockers()}, {"switchover", e.GetSwitchoverBlockers()}} {
		if len(kind.blockers) == 0 {
			t.Add(kind.name, "possible")
		}
		for _, b := range kind.blockers {
			t.Add(kind.name, fmt.Sprintf("blocked (%s): %s", b.GetCode(), b.GetDetail()))
		}
	}
	seen := e.GetNodeId()
	if e.GetFromLeader() {
		seen += ", which leads"
	}
	for _, b := range e.GetWarnings() {
		t.Add("warning", b.GetDetail())
	}
	if need := e.GetWritesNeed(); len(need) > 0 {
		at := make([]string, len(need))
		for i, a := range need {
			at[i] = client.HostPort(a)
		}
		t.Add("writes need", strings.Join(at, " and ")+" in sync")
	}
	t.Add("master read", render.Ago(e.GetMasterAgeMs()))
	t.Add("seen by", seen)
	return t
}

// addPlanned says whom a switchover would promote and whom not, where a failover would do otherwise.
func addPlanned(t *render.Table, e *sentinelv1.ExplainMasterResponse) {
	rejection := map[string]string{}
	for _, c := range e.GetCandidates() {
		rejection[client.HostPort(c.GetAddress())] = c.GetRejection()
	}
	if e.GetWinner() != nil && e.GetPlannedWinner() == nil && len(e.GetPlannedCandidates()) > 0 {
		t.Add("by switchover", "nobody")
	}
	for _, c := range e.GetPlannedCandidates() {
		at := client.HostPort(c.GetAddress())
		switch {
		case c.GetRejection() == rejection[at]:
		case c.GetChosen():
			t.Add("by switchover", at)
		default:
			t.Add("by switchover", "not "+at+": "+render.WhyNot(c))
		}
	}
}

func candidateTable(candidates []*sentinelv1.Candidate) *render.Table {
	t := render.NewTable("REPLICA", "VERDICT", "BEHIND", "SILENT", "OFFSET", "PRIORITY", "MEASURED", "WHY")
	for _, c := range candidates {
		verdict := "no"
		if c.GetChosen() {
			verdict = "would win"
		}
		silent := "?"
		if c.GetBehindMs() >= 0 {
			silent = render.Age(ms(c.GetBehindMs()))
		}
		t.Add(client.HostPort(c.GetAddress()), verdict, render.Bytes(c.GetBehindBytes()), silent, c.GetOffsetBytes(), c.GetPriority(),
			render.Ago(c.GetAgeMs()), render.WhyNot(c))
	}
	return t
}

package ctl

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/ctl/render"
	"github.com/raftsentinel/raftsentinel/internal/terminal"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// verdict asks what is wrong with the nodes and the named masters, or all of them. It is nil where the node is too old to have one or does
// not tell: the command goes on without it.
func (r *reading) verdict(ctx context.Context, names ...string) *sentinelv1.Verdict {
	s, err := change(ctx, r.a, func(ctx context.Context, c *client.Client) (*sentinelv1.GetStatusResponse, error) {
		// A status needs no leader, so it is local only where the user says so.
		return sentinelv1.StatusWithAllProblems(ctx, callsOf(c), &sentinelv1.GetStatusRequest{Consistency: r.a.reading().consistency, Names: names})
	})
	if err != nil {
		r.a.say("warning: could not check for problems: %s", r.a.words(err))
	}
	return s.GetVerdict()
}

// verdictKey is the JSON of a verdict.
func verdictKey(v *sentinelv1.Verdict) key {
	if v == nil {
		return key{"verdict", nil}
	}
	return key{"verdict", json.RawMessage(sentinelv1.JSON(v))}
}

// screen returns the format for findings on stdout.
func (a *app) screen() render.Screen { return render.Screen{Width: terminal.Width(a.stdout)} }

// printVerdict writes a verdict above a table, and returns the findings whose text it wrote.
func (a *app) printVerdict(v *sentinelv1.Verdict, screen render.Screen) ([]*sentinelv1.Finding, error) {
	if v == nil || a.set.json() {
		return nil, nil
	}
	text, shown := screen.Verdict(v)
	_, err := fmt.Fprintln(a.stdout, text)
	return shown, err
}

// sayHeadline says on stderr that there are problems, and which command shows them.
func (a *app) sayHeadline(v *sentinelv1.Verdict, command string) {
	if v.GetProblems() > 0 && !a.set.json() {
		_, _ = fmt.Fprintln(a.stderr, render.Printable(v.GetHeadline()+"; for details, run: "+command))
	}
}

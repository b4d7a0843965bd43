package ctl

import (
	"encoding/json"
	"fmt"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/internal/terminal"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// verdictField returns the JSON field "verdict", which is null if v is nil.
func verdictField(v *sentinelv1.Verdict) console.Field {
	if v == nil {
		return console.Field{Name: "verdict", Value: nil}
	}
	return console.Field{Name: "verdict", Value: json.RawMessage(sentinelv1.JSON(v))}
}

// findingsScreen returns the format for findings on stdout.
func findingsScreen(out *console.Console) render.Screen {
	return render.Screen{Width: terminal.Width(out.Out)}
}

// printVerdict writes a verdict to stdout, and returns the findings whose text it wrote. It writes
// nothing if v is nil or the output is JSON.
func printVerdict(out *console.Console, v *sentinelv1.Verdict, screen render.Screen) ([]*sentinelv1.Finding, error) {
	if v == nil || out.JSON {
		return nil, nil
	}
	text, shown := screen.Verdict(v)
	_, err := fmt.Fprintln(out.Out, text)
	return shown, err
}

// printHeadline notes on stderr that there are problems or clients are not served, and which command
// shows the details. It prints nothing if the output is JSON.
func printHeadline(out *console.Console, v *sentinelv1.Verdict, command string) {
	if (v.GetProblems() > 0 || v.GetService() > sentinelv1.Service_SERVICE_SERVED) && !out.JSON {
		_, _ = fmt.Fprintln(out.Err, render.Printable(v.GetHeadline()+"; for details, run: "+command))
	}
}

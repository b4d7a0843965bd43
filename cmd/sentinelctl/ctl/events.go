package ctl

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// recentEventCount is the number of past events that --follow prints first on a terminal.
const recentEventCount = 10

// eventsCmd returns "events", which prints or follows the event log.
func eventsCmd(a *app) *cobra.Command {
	var followOn bool
	var since, master string
	cmd := &cobra.Command{
		Use:   "events",
		Short: "Show or follow the event log",
		Long: `Show all events that the cluster has retained. Any node can serve them, even if there is no leader.

With --follow, the command prints new events until you interrupt it. On a terminal, it prints the
last ten events first. With both --follow and --since, it prints the past events and then the new
events. No event is lost between the past events and the new events.`,
		Example: `  # Show the events of the last 10 minutes
  sentinelctl events --since 10m

  # Stream the new events of one master as JSON
  sentinelctl events -f --master mymaster -o json`,
		Args:        argsBetween(0, 0),
		Annotations: ownsTerminal,
		RunE: func(cmd *cobra.Command, _ []string) error {
			from, err := parseSince(since, time.Now())
			if err != nil {
				return err
			}
			last := 0
			if followOn && since == "" && !a.console.JSON && a.console.IsTerminal(a.console.Out) {
				last = recentEventCount
			}
			var after *sentinelv1.EventCursor
			if !followOn || since != "" || last > 0 {
				after = &sentinelv1.EventCursor{}
			}
			return streamEvents(cmd.Context(), a, after, master, from, last, followOn)
		},
	}
	cmd.Flags().BoolVarP(&followOn, "follow", "f", false, "keep printing new events until interrupted")
	cmd.Flags().StringVar(&since, "since", "",
		"show only events since `TIME`: a duration such as 10m, or a timestamp such as 2026-11-22T12:00:00Z")
	cmd.Flags().StringVar(&master, "master", "", "show only the events of master `NAME`")
	_ = cmd.RegisterFlagCompletionFunc("master", completer{a}.master)
	return cmd
}

// parseSince parses the value of --since: a duration, which is subtracted from now, or an RFC 3339
// timestamp. It returns the zero time for "".
func parseSince(s string, now time.Time) (time.Time, error) {
	if s == "" {
		return time.Time{}, nil
	}
	if d, err := text.ParseDuration(s); err == nil && d >= 0 {
		return now.Add(-d), nil
	}
	t, err := time.Parse(time.RFC3339Nano, s)
	if err != nil {
		return time.Time{},
			exit.Usagef("--since %q: expected a duration such as 10m, or a timestamp such as 2026-11-22T12:00:00Z", s)
	}
	return t, nil
}

// streamEvents prints the events after a cursor, skipping those older than from. A nil cursor
// starts at the present, and an empty master selects all masters.
//
// If followOn is set, it keeps printing new events until ctx is done. A positive last, which
// requires followOn, limits the past events to that many of the most recent.
func streamEvents(
	ctx context.Context,
	a *app,
	after *sentinelv1.EventCursor,
	master string,
	from time.Time,
	last int,
	followOn bool,
) error {
	c, err := a.session.Client()
	if err != nil {
		return err
	}
	// A watch waits indefinitely for a node, so check first that one is reachable.
	s, err := a.session.Status(ctx)
	if exit.IsNoNode(err) {
		return err
	}
	local := s.GetLocal()
	if local {
		a.console.NoteLocalState(s.GetAgeMs())
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timeout := time.AfterFunc(a.session.Settings.Timeout, func() { cancel(context.DeadlineExceeded) })
	defer timeout.Stop()
	var past []*sentinelv1.Event
	for r, err := range c.WatchEvents(ctx, after, master) {
		if err != nil {
			if cause := context.Cause(ctx); cause != nil {
				err = cause
			}
			return err
		}
		if followOn {
			// The request timeout applies only until the first response.
			timeout.Stop()
		}
		switch u := r.GetUpdate().(type) {
		case *sentinelv1.WatchEventsResponse_Batch:
			if last > 0 {
				past = append(past, u.Batch.GetEvents()...)
				past = past[max(0, len(past)-last):]
				continue
			}
			if err := printEvents(a.console, u.Batch.GetEvents(), from, local); err != nil {
				return err
			}
		case *sentinelv1.WatchEventsResponse_Compacted:
			if u.Compacted.GetAfter().GetIndex() > 0 {
				a.console.Noticef("earlier events are no longer retained: %s",
					render.Printable(u.Compacted.GetReason()))
			}
		case *sentinelv1.WatchEventsResponse_Reset_:
			a.console.Noticef("now connected to a different cluster: %s", render.Printable(u.Reset_.GetReason()))
		case *sentinelv1.WatchEventsResponse_Synced:
			if !followOn {
				return nil
			}
			last = 0
			if err := printEvents(a.console, past, from, local); err != nil {
				return err
			}
			past = nil
		}
	}
	return nil
}

// printEvents prints the events that are not older than from.
func printEvents(out *console.Console, events []*sentinelv1.Event, from time.Time, local bool) error {
	for _, e := range events {
		if e.GetAt().AsTime().Before(from) {
			continue
		}
		if err := printEvent(out, out.Out, e, local); err != nil {
			return err
		}
	}
	return nil
}

// printEvent writes an event to w on one line, as JSON or in fixed-width columns. out only selects
// the format, and local is the value of the JSON field "local".
func printEvent(out *console.Console, w io.Writer, e *sentinelv1.Event, local bool) error {
	if out.JSON {
		_, err := fmt.Fprintf(w, "%s,\"local\":%t}\n", bytes.TrimSuffix(sentinelv1.JSON(e), []byte("}")), local)
		return err
	}
	line := fmt.Sprintf("%s  %-24s  %s", render.Time(e.GetAt()), render.Printable(e.GetKind()),
		render.Printable(render.Event(e)))
	_, err := fmt.Fprintln(w, strings.TrimRight(line, " "))
	return err
}

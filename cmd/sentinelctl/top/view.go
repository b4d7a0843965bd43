package top

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/charmbracelet/x/ansi"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// style is the ANSI colour code of a line. No information is conveyed by colour alone.
type style string

const (
	plain  style = ""
	good   style = "32"
	busy   style = "33"
	bad    style = "1;31"
	head   style = "30;42"
	marked style = "30;46"
)

// line is one line of the screen.
type line struct {
	style style
	text  string
}

// View renders the whole screen. On the master list, it also adjusts the scroll position so that
// the selection is visible.
func (m *Model) View() string {
	top, body, end := []line{m.headline()}, m.pageLines(), m.footer()
	if m.page == pageMasters {
		top, body = slices.Concat(top, m.topProblems(), m.clusterSummary()), m.masterList()
		end = append(m.lastEvents(), end...)
		top = top[:min(len(top), max(1, m.height-len(end)))]
	} else {
		body = body[min(m.scroll, len(body)):]
	}
	space := max(0, m.height-len(top)-len(end))
	body = append(body[:min(space, len(body))], make([]line, max(0, space-len(body)))...)
	lines := slices.Concat(top, body, end)
	lines = lines[:min(m.height, len(lines))]
	out := make([]string, len(lines))
	for i, l := range lines {
		out[i] = m.paint(l)
	}
	return strings.Join(out, "\n")
}

// paint truncates a line to the screen width and applies its colour.
func (m *Model) paint(l line) string {
	text := truncate(strings.TrimRight(l.text, " "), m.width)
	switch {
	case !m.colour || l.style == plain:
		return text
	case l.style == head || l.style == marked:
		text = pad(text, m.width)
	}
	return "\x1b[" + string(l.style) + "m" + text + "\x1b[m"
}

func truncate(text string, width int) string {
	return ansi.Truncate(text, width, ".."[:min(2, max(0, width))])
}

func pad(text string, width int) string {
	return text + strings.Repeat(" ", max(0, width-ansi.StringWidth(text)))
}

// wrap wraps text to the screen width and indents every line.
func (m *Model) wrap(s style, indent int, text string) []line {
	var out []line
	for part := range strings.SplitSeq(ansi.Wrap(render.Printable(text), max(10, m.width-indent), " "), "\n") {
		out = append(out, line{s, strings.Repeat(" ", indent) + part})
	}
	return out
}

// table aligns cells in columns, and shows an empty cell as a dash. styles must have one entry per
// row. Unlike wrap, table does not replace control characters.
func table(rows [][]string, styles []style) []line {
	var width []int
	for _, row := range rows {
		for i, cell := range row {
			if i == len(width) {
				width = append(width, 0)
			}
			width[i] = max(width[i], ansi.StringWidth(cell))
		}
	}
	out := make([]line, len(rows))
	for i, row := range rows {
		var b strings.Builder
		for at, cell := range row {
			b.WriteString(" " + pad(cmp.Or(cell, "-"), width[at]))
		}
		out[i] = line{styles[i], b.String()}
	}
	return out
}

// clusterSummary returns the summary line and the node table, or nil before the first successful
// poll. The table lists only as many nodes as fit a quarter of the screen.
func (m *Model) clusterSummary() []line {
	s := m.lastPoll.Status
	if s == nil {
		return nil
	}
	out := []line{
		{
			plain,
			fmt.Sprintf(
				" %s: %d of %d masters ok, %d down, %d failing over; leader %s; %s UTC",
				render.Printable(s.GetClusterName()),
				m.okCount,
				len(m.rows),
				s.GetMastersSdown()+s.GetMastersOdown(),
				s.GetFailoversOpen(),
				cmp.Or(s.GetLeaderNodeId(), "unknown"),
				m.now.UTC().Format(time.TimeOnly),
			),
		},
	}
	rows, styles := [][]string{{"NODE", "ZONE", "ROLE", "REACHABLE", "LAG", "UPTIME", "SEES DOWN", "GRPC", "VERSION"}},
		[]style{head}
	nodes := slices.Clone(m.lastPoll.Nodes)
	missing := func(n *sentinelv1.Node) bool {
		return n.Role == nil || n.Heard != nil && !n.GetHeard() || n.GetDiverged() || n.GetDamaged()
	}
	// List unreachable, diverged and damaged nodes first, because not all nodes may fit.
	slices.SortStableFunc(nodes, func(a, b *sentinelv1.Node) int {
		switch {
		case missing(a) == missing(b):
			return 0
		case missing(a):
			return -1
		}
		return 1
	})
	for _, n := range nodes[:min(len(nodes), max(1, m.height/4))] {
		heard, lag, uptime, s := "?", "?", "?", plain
		if n.Heard != nil {
			heard = map[bool]string{true: "yes", false: "no"}[n.GetHeard()]
		}
		if n.Role != nil {
			lag, uptime = fmt.Sprint(n.GetLagEntries()),
				render.Age((time.Duration(n.GetUptimeMs()) * time.Millisecond).Truncate(time.Second))
		}
		if missing(n) {
			s = busy
		}
		rows = append(rows, []string{
			cmp.Or(n.GetNodeId(), n.GetRaftId()), n.GetZone(), render.Member(n), heard, lag, uptime,
			fmt.Sprint(n.GetVotes()), client.HostPort(n.GetGrpc()), n.GetVersion(),
		})
		styles = append(styles, s)
	}
	return append(out, table(render.OmitEmptyColumn(rows, "ZONE"), styles)...)
}

// masterList returns the visible part of the master list, and scrolls it to show the selection.
func (m *Model) masterList() []line {
	space, at := m.bodyHeight(), m.selectedIndex()
	m.scroll = max(0, min(m.scroll, at, len(m.shown)-space), at-space+1)
	part := m.shown[min(m.scroll, len(m.shown)):min(m.scroll+space, len(m.shown))]
	heads := []string{"MASTER", "STATUS", "ADDRESS", "ZONE", "EPOCH", "REPLICAS", "NOTE"}
	if i := slices.Index(heads, sortColumns[m.sort].head); i >= 0 {
		heads[i] += map[bool]string{true: "^", false: "*"}[m.reversed]
	}
	rows, styles := [][]string{heads}, []style{head}
	for i, r := range part {
		s := []style{bad, busy, busy, busy, busy, busy, plain, plain}[r.rank]
		name := "  " + truncate(r.name, max(8, m.width/3))
		if m.scroll+i == at {
			name, s = "> "+name[2:], marked
		}
		rows = append(rows, []string{
			name, r.status, r.address, r.m.GetZone(), fmt.Sprint(r.m.GetEpoch()), r.replicas, cmp.Or(r.note, " "),
		})
		styles = append(styles, s)
	}
	heads[0] = "  " + heads[0]
	out := table(render.OmitEmptyColumn(rows, "ZONE"), styles)
	if len(m.shown) == 0 && m.filter != "" {
		out = append(out, line{plain, "   No master matches the filter " + m.filter})
	} else if s := m.lastPoll.Status; s != nil && s.GetMasters() == 0 {
		out = append(out, line{plain, "   No masters are monitored. Run: sentinelctl monitor NAME HOST PORT QUORUM"})
	}
	return out
}

// bodyHeight returns how many masters, or lines of another page, fit on the screen.
func (m *Model) bodyHeight() int {
	used := 1 + len(m.footer())
	if m.page == pageMasters {
		used += len(m.topProblems()) + len(m.clusterSummary()) + 1 + len(m.lastEvents())
	}
	return max(1, m.height-used)
}

// lastEvents returns a heading and the newest events, oldest first, in a fifth of the screen. Blank lines
// stand in for missing events. A long problem takes precedence.
func (m *Model) lastEvents() []line {
	if len(m.topProblems()) > m.height/3+1 {
		return nil
	}
	n := m.height / 5
	out := []line{{head, " EVENTS"}}
	for _, e := range m.events[max(0, len(m.events)-n):] {
		out = append(out, line{plain, eventText(e)})
	}
	return append(out, make([]line, max(0, n+1-len(out)))...)
}

// eventsOf returns the wrapped events of one master, or all events if master is empty, newest
// first.
func (m *Model) eventsOf(master string) []line {
	var out []line
	for _, e := range slices.Backward(m.events) {
		if master == "" || e.GetMaster() == master {
			lines := m.wrap(plain, len(eventTime), eventText(e)[len(eventTime):])
			lines[0].text = eventText(e)[:len(eventTime)] + lines[0].text[len(eventTime):]
			out = append(out, lines...)
		}
	}
	return out
}

// eventTime is the time layout at the start of an event line.
const eventTime = " 15:04:05.000  "

// eventText returns an event as one printable line: the UTC time, the master's name and the
// description.
func eventText(e *sentinelv1.Event) string {
	text := e.GetAt().AsTime().UTC().Format(eventTime)
	if e.GetMaster() != "" {
		text += e.GetMaster() + "  "
	}
	return render.Printable(text + render.DescribeEvent(e))
}

// footer returns the bottom lines: the caption, and the prompt or key bar.
func (m *Model) footer() []line {
	var out []line
	if m.caption != "" {
		out = m.wrap(busy, 1, m.caption)
	}
	switch {
	case m.prompt == promptSearch:
		return append(out, line{marked, " Search: " + m.search + "_  F3Next  EnterDone  EscCancel"})
	case m.prompt == promptFilter:
		return append(out, line{marked, " Filter: " + m.filter + "_  EnterDone  EscClear"})
	case m.page != pageMasters:
		return append(out, line{marked, " F1Help  EscBack  F5Problems  F7Events  Up/Down/PgUp/PgDnScroll  F10Quit"})
	case m.filter != "":
		return append(out, line{
			marked, fmt.Sprintf(" Filter: %s (%d of %d)  F4Change  EscClear  F1Help  F10Quit", m.filter,
				len(m.shown), len(m.rows)),
		})
	}
	return append(out, line{marked, " F1Help  F3Search  F4Filter  F5Problems  F6Sort  F7Events  EnterMaster  F10Quit"})
}

// pageLines returns all lines of the current page, or nil for the master list.
func (m *Model) pageLines() []line {
	switch m.page {
	case pageMaster:
		return m.masterPage()
	case pageProblems:
		return m.findingsPage()
	case pageEvents:
		out := []line{{head, " EVENTS, newest first"}}
		return append(out, m.eventsOf("")...)
	case pageHelp:
		var out []line
		for part := range strings.SplitSeq(help, "\n") {
			out = append(out, m.wrap(plain, 1, part)...)
		}
		return out
	case pageMasters:
	}
	return nil
}

const help = `Keys (as in htop):
F1 h ?       show this help
F3 /         search for a master; F3 (or n, after Enter) finds the next match
F4 \         filter by name, status, address or note; every word must match
F5 p         show all problems and warnings
F6 >         sort by the next column; I reverses the order
F7 e         show events
Up Down PgUp PgDn Home End   move
Enter        open the selected master
Esc          go back; in the master list, clear the filter
F10 q        quit

MASTER*      * marks the sort column; ^ means reverse order
REPLICAS     number of replicas; 1/2 means that 1 of 2 replicas is available

The first line and the problems are the same as in sentinelctl status.
Times are UTC. This view is read-only; to make changes, see sentinelctl --help.`

package top

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/doctor/incident"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// keptEvents is the number of recent events that are kept for display.
const keptEvents = 500

// Update is a batch of changes for the [Model]. Unset fields are unchanged.
type Update struct {
	// Reset discards all known masters, because a different cluster is responding.
	Reset   bool
	Masters map[string]*sentinelv1.Master // Keyed by name; nil for a removed master.
	Events  []*sentinelv1.Event
	Poll    *PollResult
	// Caption is a line of text from the caller, which is shown above the key bar.
	Caption string
}

// PollResult is the result of one poll.
type PollResult struct {
	// Err describes why the poll failed. The other fields are then unset.
	Err    string
	Status *sentinelv1.GetStatusResponse
	Nodes  []*sentinelv1.Node
	Checks []*sentinelv1.FailoverCheck
	// Detail describes the open master, or is nil if no master is open.
	Detail *Detail
}

// Detail is the polled data for the page of one master.
type Detail struct {
	Name string
	// Err describes why some of the fields below are unset.
	Err       string
	Master    *sentinelv1.Master
	Explain   *sentinelv1.ExplainMasterResponse
	Failovers []*sentinelv1.Failover
}

// page identifies one of the screens.
type page int

const (
	pageMasters page = iota
	pageMaster
	pageProblems
	pageEvents
	pageHelp
)

// prompt identifies the input field that receives typed text.
type prompt int

const (
	promptNone prompt = iota
	promptSearch
	promptFilter
)

// row is one master in the master list.
type row struct {
	m     *sentinelv1.Master
	check *sentinelv1.FailoverCheck
	// problem is the master's worst problem, or nil.
	problem *sentinelv1.Finding

	name, status, address, replicas, note string
	// rank orders rows by urgency. 0 is the most urgent, and means that clients are failing.
	rank int
	// text is the lower-case text that searches and filters match against.
	text string
}

// Model is the state of the display. It uses no clock, network or terminal.
type Model struct {
	width, height int
	colour        bool
	now           time.Time

	rows     map[string]*row
	okCount  int    // The number of rows with status ok.
	shown    []*row // The rows that match the filter, sorted.
	checks   map[string]*sentinelv1.FailoverCheck
	events   []*sentinelv1.Event // Oldest first.
	lastPoll PollResult
	// verdict is from the last status, entries are its incidents, and worst maps each master to its
	// worst problem in it.
	verdict *sentinelv1.Verdict
	entries []incident.Entry
	worst   map[string]*sentinelv1.Finding
	// failingSince is when polls began to fail, or zero while they succeed. pollError is the last
	// error.
	failingSince time.Time
	pollError    string
	caption      string

	page     page
	sort     int
	reversed bool
	filter   string
	search   string
	prompt   prompt
	// selected is the name of the selected master, and scroll is the index of the first visible row
	// or line.
	selected string
	scroll   int
	quit     bool
}

// NewModel returns an empty model. If master is not empty, the model starts on that master's page.
func NewModel(master string) *Model {
	m := &Model{width: 80, height: 24, rows: map[string]*row{}, selected: master}
	if master != "" {
		m.page = pageMaster
	}
	return m
}

// Resize sets the size of the terminal.
func (m *Model) Resize(width, height int) { m.width, m.height = width, height }

// SetColour sets whether the terminal supports colours.
func (m *Model) SetColour(has bool) { m.colour = has }

// Tick sets the current time.
func (m *Model) Tick(now time.Time) { m.now = now }

// OpenMaster returns the name of the master whose page is open, or "".
func (m *Model) OpenMaster() string {
	if m.page == pageMaster {
		return m.selected
	}
	return ""
}

// HasQuit reports whether the user has quit.
func (m *Model) HasQuit() bool { return m.quit }

// Apply merges a batch of changes from the fetcher into the model: masters, events, the caption and
// a poll result. It keeps only the newest keptEvents events, and drops those for which
// [render.DescribeEvent] has no text.
func (m *Model) Apply(n Update) {
	if n.Reset {
		clear(m.rows)
	}
	for name, v := range n.Masters {
		if v == nil {
			delete(m.rows, name)
		} else {
			if old := m.rows[name]; old != nil && old.m.GetEpoch() != v.GetEpoch() {
				delete(m.worst, name) // The problem concerned the previous master.
			}
			m.rows[name] = newRow(v, m.checks[name], m.worst[name])
		}
	}
	for _, e := range n.Events {
		if render.DescribeEvent(e) != "" {
			m.events = append(m.events, e)
		}
	}
	m.events = m.events[max(0, len(m.events)-keptEvents):]
	m.caption = cmp.Or(n.Caption, m.caption)
	changed := n.Reset || len(n.Masters) > 0
	if n.Poll != nil {
		changed = m.applyPoll(*n.Poll) || changed
	}
	if changed {
		m.filterAndSort()
	}
}

// applyPoll applies the results of a poll, and reports whether any row changed. After a failed
// poll, it records the error and keeps the previous data.
func (m *Model) applyPoll(a PollResult) (changed bool) {
	if a.Err != "" {
		if m.failingSince.IsZero() {
			m.failingSince = m.now
		}
		m.pollError = a.Err
		return false
	}
	m.failingSince, m.lastPoll, m.verdict = time.Time{}, a, a.Status.GetVerdict()
	m.entries, m.worst = incident.Entries(m.verdict), m.verdict.WorstProblems()
	m.checks = map[string]*sentinelv1.FailoverCheck{}
	for _, c := range a.Checks {
		m.checks[c.GetName()] = c
	}
	for name, r := range m.rows {
		if check := m.checks[name]; !sameCheck(r.check, check) || !proto.Equal(r.problem, m.worst[name]) {
			m.rows[name] = newRow(r.m, check, m.worst[name])
			changed = true
		}
	}
	return changed
}

// sameCheck reports whether two failover checks have the same blockers and warnings, in the same
// order. A nil check equals an empty check.
func sameCheck(a, b *sentinelv1.FailoverCheck) bool {
	equal := func(a, b *sentinelv1.Blocker) bool {
		return a.GetCode() == b.GetCode() && a.GetDetail() == b.GetDetail()
	}
	return slices.EqualFunc(a.GetBlockers(), b.GetBlockers(), equal) &&
		slices.EqualFunc(a.GetWarnings(), b.GetWarnings(), equal)
}

// newRow returns the row for a master. check and problem may be nil.
func newRow(m *sentinelv1.Master, check *sentinelv1.FailoverCheck, problem *sentinelv1.Finding) *row {
	r := &row{
		m: m, check: check, problem: problem, name: render.Printable(m.GetName()),
		status:  render.MasterStatus(m, check, problem),
		address: client.HostPort(m.GetAddress()), note: render.Printable(render.MasterNote(m, check, problem)),
	}
	available := render.AvailableReplicas(m)
	r.replicas = fmt.Sprint(available)
	if available < m.GetReplicaCount() {
		r.replicas = fmt.Sprintf("%d/%d", available, m.GetReplicaCount())
	}
	r.rank = slices.Index([]bool{
		r.status == "odown" || problem.GetClientsFailing(), m.GetHold() != nil,
		m.GetFailover() != nil || r.status == "silent",
		!r.isUp(), r.status != "ok", available < m.GetReplicaCount(), r.note != "", true,
	}, true)
	r.text = strings.ToLower(r.name + " " + r.status + " " + r.address + " " + r.note + " " + m.GetZone())
	return r
}

// isUp reports whether the API reports the master as ok and no problem marks it as sdown or silent.
func (r *row) isUp() bool {
	return r.m.GetStatus() == sentinelv1.MasterStatus_MASTER_STATUS_OK && r.status != "sdown" && r.status != "silent"
}

// sortColumn is a sort column of the master list.
type sortColumn struct {
	head    string
	compare func(a, b *row) int
}

var sortColumns = []sortColumn{
	{"STATUS", func(a, b *row) int { return a.rank - b.rank }},
	{"MASTER", func(*row, *row) int { return 0 }},
	{"ADDRESS", func(a, b *row) int { return strings.Compare(a.address, b.address) }},
	{"EPOCH", func(a, b *row) int { return cmp.Compare(b.m.GetEpoch(), a.m.GetEpoch()) }},
	{"REPLICAS", func(a, b *row) int { return cmp.Compare(a.m.GetReplicaCount(), b.m.GetReplicaCount()) }},
}

// filterAndSort rebuilds m.shown from the rows, the filter and the sort order, and recounts
// m.okCount.
func (m *Model) filterAndSort() {
	m.shown, m.okCount = m.shown[:0], 0
	words := strings.Fields(strings.ToLower(m.filter))
	for _, r := range m.rows {
		if r.status == "ok" {
			m.okCount++
		}
		if !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(r.text, w) }) {
			m.shown = append(m.shown, r)
		}
	}
	by := sortColumns[m.sort].compare
	slices.SortFunc(m.shown, func(a, b *row) int {
		c := cmp.Or(by(a, b), strings.Compare(a.name, b.name))
		if m.reversed {
			return -c
		}
		return c
	})
}

// selectedIndex returns the index of the selected master in the list, or 0 if it is not listed.
func (m *Model) selectedIndex() int {
	return max(0, slices.IndexFunc(m.shown, func(r *row) bool { return r.m.GetName() == m.selected }))
}

// selectIndex selects the master at index i, clamped to the list.
func (m *Model) selectIndex(i int) {
	if len(m.shown) > 0 {
		m.selected = m.shown[min(max(i, 0), len(m.shown)-1)].m.GetName()
	}
}

// findNext selects the first shown master at or after index from that matches the search, wrapping
// around. The search ignores case, and covers the name, status, address, note and zone. If nothing
// matches, the selection does not change.
func (m *Model) findNext(from int) {
	for i := range m.shown {
		at := (from + i) % len(m.shown)
		if strings.Contains(m.shown[at].text, strings.ToLower(m.search)) {
			m.selectIndex(at)
			return
		}
	}
}

package top

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/ctl/render"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// keptEvents is how many of the last events can be looked at.
const keptEvents = 500

// News is what was learnt since the last one. What is unset has not changed.
type News struct {
	// Reset: what was known of masters is void, because another cluster answers.
	Reset   bool
	Masters map[string]*sentinelv1.Master // by name; nil for one that was removed
	Events  []*sentinelv1.Event
	Answers *Answers
	// Caption is a line of the caller's own; it is shown above the keys.
	Caption string
}

// Answers are those of one round of questions.
type Answers struct {
	// Err is why there are none, in words.
	Err    string
	Status *sentinelv1.GetStatusResponse
	Nodes  []*sentinelv1.Node
	Checks []*sentinelv1.FailoverCheck
	// Detail is of the master that is looked at; nil where none was.
	Detail *Detail
}

// Detail is what is asked about one master alone.
type Detail struct {
	Name string
	// Err is why the rest is unset, in words.
	Err       string
	Master    *sentinelv1.Master
	Explain   *sentinelv1.ExplainMasterResponse
	Failovers []*sentinelv1.Failover
}

// page is one of the pictures.
type page int

const (
	pageMasters page = iota
	pageMaster
	pageProblems
	pageEvents
	pageHelp
)

// prompt is what typed text is for.
type prompt int

const (
	promptNone prompt = iota
	promptSearch
	promptFilter
)

// row is a master as the list has it.
type row struct {
	m     *sentinelv1.Master
	check *sentinelv1.FailoverCheck
	// problem is its worst one; nil for none.
	problem *sentinelv1.Finding

	name, status, address, replicas, note string
	// rank orders by urgency: 0 first.
	rank int
	// text is what a search and a filter look into.
	text string
}

// Model is all that is shown. It knows no clock, no network and no terminal.
type Model struct {
	width, height int
	colour        bool
	now           time.Time

	rows   map[string]*row
	ok     int    // how many of them are
	shown  []*row // those that pass the filter, in order
	checks map[string]*sentinelv1.FailoverCheck
	events []*sentinelv1.Event // oldest first
	last   Answers
	// verdict is that of the last status, worst its first problem of each master.
	verdict *sentinelv1.Verdict
	worst   map[string]*sentinelv1.Finding
	// lost is since when no answer comes, and why none does; zero while they come.
	lost    time.Time
	lostWhy string
	caption string

	page   page
	sort   int
	upward bool
	filter string
	search string
	prompt prompt
	// at is the master that is marked, or looked at; first is the first row, or line, that is shown.
	at    string
	first int
	ended bool
}

// NewModel is an empty picture. With a master's name it begins with that master.
func NewModel(master string) *Model {
	m := &Model{width: 80, height: 24, rows: map[string]*row{}, at: master}
	if master != "" {
		m.page = pageMaster
	}
	return m
}

// Resize says how large the terminal is.
func (m *Model) Resize(width, height int) { m.width, m.height = width, height }

// Colour says whether the terminal has colours.
func (m *Model) Colour(has bool) { m.colour = has }

// Tick moves the clock.
func (m *Model) Tick(now time.Time) { m.now = now }

// Looked is the master that is looked at; empty for none.
func (m *Model) Looked() string {
	if m.page == pageMaster {
		return m.at
	}
	return ""
}

// Ended reports whether the person has left.
func (m *Model) Ended() bool { return m.ended }

// Learn takes what is new.
func (m *Model) Learn(n News) {
	if n.Reset {
		clear(m.rows)
	}
	for name, v := range n.Masters {
		if v == nil {
			delete(m.rows, name)
		} else {
			if old := m.rows[name]; old != nil && old.m.GetEpoch() != v.GetEpoch() {
				delete(m.worst, name) // that was the master before
			}
			m.rows[name] = newRow(v, m.checks[name], m.worst[name])
		}
	}
	for _, e := range n.Events {
		if render.Happened(e) != "" {
			m.events = append(m.events, e)
		}
	}
	m.events = m.events[max(0, len(m.events)-keptEvents):]
	m.caption = cmp.Or(n.Caption, m.caption)
	changed := n.Reset || len(n.Masters) > 0
	if n.Answers != nil {
		changed = m.answered(*n.Answers) || changed
	}
	if changed {
		m.arrange()
	}
}

// answered takes a round of answers; changed: the list is another for it.
func (m *Model) answered(a Answers) (changed bool) {
	if a.Err != "" {
		if m.lost.IsZero() {
			m.lost = m.now
		}
		m.lostWhy = a.Err
		return false
	}
	m.lost, m.last, m.verdict = time.Time{}, a, sentinelv1.VerdictOf(a.Status)
	m.worst = m.verdict.WorstProblems()
	m.checks = map[string]*sentinelv1.FailoverCheck{}
	for _, c := range a.Checks {
		m.checks[c.GetName()] = c
	}
	for name, r := range m.rows {
		if check := m.checks[name]; !same(r.check, check) || !proto.Equal(r.problem, m.worst[name]) {
			m.rows[name] = newRow(r.m, check, m.worst[name])
			changed = true
		}
	}
	return changed
}

// same reports whether two checks say the same.
func same(a, b *sentinelv1.FailoverCheck) bool {
	equal := func(a, b *sentinelv1.Blocker) bool {
		return a.GetCode() == b.GetCode() && a.GetDetail() == b.GetDetail()
	}
	return slices.EqualFunc(a.GetBlockers(), b.GetBlockers(), equal) && slices.EqualFunc(a.GetWarnings(), b.GetWarnings(), equal)
}

func newRow(m *sentinelv1.Master, check *sentinelv1.FailoverCheck, problem *sentinelv1.Finding) *row {
	r := &row{
		m: m, check: check, problem: problem, name: render.Printable(m.GetName()), status: render.MasterStatus(m, check, problem),
		address: client.HostPort(m.GetAddress()), note: render.Printable(render.MasterNote(m, check, problem)),
	}
	up := m.GetReplicaCount()
	for _, in := range m.GetInstances() {
		if in.GetRole() == sentinelv1.Role_ROLE_REPLICA && slices.ContainsFunc(in.GetVotes(), (*sentinelv1.Vote).GetCounts) {
			up--
		}
	}
	r.replicas = fmt.Sprint(up)
	if up < m.GetReplicaCount() {
		r.replicas = fmt.Sprintf("%d/%d", up, m.GetReplicaCount())
	}
	r.rank = slices.Index([]bool{
		m.GetHold() != nil, r.status == "odown", m.GetFailover() != nil || r.status == "silent",
		!r.answers(), r.status != "ok", up < m.GetReplicaCount(), r.note != "", true,
	}, true)
	r.text = strings.ToLower(r.name + " " + r.status + " " + r.address + " " + r.note)
	return r
}

// answers reports whether the master itself is up.
func (r *row) answers() bool {
	return r.m.GetStatus() == sentinelv1.MasterStatus_MASTER_STATUS_OK && r.status != "sdown" && r.status != "silent"
}

// order is a column that the masters can be sorted by.
type order struct {
	head string
	less func(a, b *row) int
}

var orders = []order{
	{"STATUS", func(a, b *row) int { return a.rank - b.rank }},
	{"MASTER", func(*row, *row) int { return 0 }},
	{"ADDRESS", func(a, b *row) int { return strings.Compare(a.address, b.address) }},
	{"EPOCH", func(a, b *row) int { return cmp.Compare(b.m.GetEpoch(), a.m.GetEpoch()) }},
	{"REPLICAS", func(a, b *row) int { return cmp.Compare(a.m.GetReplicaCount(), b.m.GetReplicaCount()) }},
}

// arrange filters and sorts the masters.
func (m *Model) arrange() {
	m.shown, m.ok = m.shown[:0], 0
	words := strings.Fields(strings.ToLower(m.filter))
	for _, r := range m.rows {
		if r.status == "ok" {
			m.ok++
		}
		if !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(r.text, w) }) {
			m.shown = append(m.shown, r)
		}
	}
	by := orders[m.sort].less
	slices.SortFunc(m.shown, func(a, b *row) int {
		c := cmp.Or(by(a, b), strings.Compare(a.name, b.name))
		if m.upward {
			return -c
		}
		return c
	})
}

// place is where the marked master stands in the list; the first one where it is not in it.
func (m *Model) place() int {
	return max(0, slices.IndexFunc(m.shown, func(r *row) bool { return r.m.GetName() == m.at }))
}

// mark marks the master at a place of the list, or the nearest one.
func (m *Model) mark(i int) {
	if len(m.shown) > 0 {
		m.at = m.shown[min(max(i, 0), len(m.shown)-1)].m.GetName()
	}
}

// find marks the next master from a place on that the search fits.
func (m *Model) find(from int) {
	for i := range m.shown {
		at := (from + i) % len(m.shown)
		if strings.Contains(m.shown[at].text, strings.ToLower(m.search)) {
			m.mark(at)
			return
		}
	}
}

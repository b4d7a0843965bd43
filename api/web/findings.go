package web

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// statusTimeout is how long a scrape waits for other nodes. By default, Prometheus waits 10 s for a
// scrape.
const statusTimeout = 3 * time.Second

var findingFamilies = []*family{
	nodeMetric("sentineld_finding",
		"Number of findings by code, master and node, as listed by sentinelctl status. Absent if there are none.",
		addFindingCounts),
	nodeMetric("sentineld_finding_clients_failing",
		"Number of findings that report failing clients, by code and affected master. Absent if there are none.",
		addFailingCounts),
	nodeMetric("sentineld_master_served",
		"1 if the nodes have fresh evidence that clients of the master are served, and 0 if they are failing or "+
			"that is unknown.",
		addServed),
	nodeMetric("sentineld_findings", "Total number of findings by severity.", func(s *scrape, add addSample) {
		if s.verdict != nil {
			add(float64(s.verdict.GetProblems()), "severity", "problem")
			add(float64(s.verdict.GetWarnings()), "severity", "warning")
		}
	}),
}

// fetchVerdict returns the verdict of GetStatus. It returns nil if the call fails or times out, and
// the finding metrics are then absent.
func (m *metrics) fetchVerdict() *sentinelv1.Verdict {
	ctx, cancel := context.WithTimeout(context.Background(), statusTimeout)
	defer cancel()
	s, _ := sentinelv1.StatusWithAllProblems(ctx, sentinelv1.NewClusterServiceClient(m.o.API),
		&sentinelv1.GetStatusRequest{})
	return s.GetVerdict()
}

// addServed adds the verdict on the clients of each master.
func addServed(s *scrape, add addSample) {
	for _, name := range s.verdict.GetServedMasters() {
		add(1, "master", name)
	}
	for _, name := range slices.Concat(s.verdict.GetUnknownMasters(), s.verdict.GetFailingMasters()) {
		add(0, "master", name)
	}
}

// addFindingCounts adds the number of findings for each set of labels. The instance is not a label,
// so that a failover does not interrupt a series. Findings that the verdict omitted count as
// warnings without a master or node.
func addFindingCounts(s *scrape, add addSample) {
	counts := findingCounts{}
	for _, f := range s.verdict.GetFindings() {
		counts[labelsOf(f, f.GetMaster())]++
	}
	for code, n := range s.verdict.GetOmitted() {
		counts[findingLabels{code, "", "", "false", "warning"}] += n
	}
	counts.addTo(add)
}

// addFailingCounts adds the findings that report failing clients. A finding about a node counts once for each
// master that it affects.
func addFailingCounts(s *scrape, add addSample) {
	counts := findingCounts{}
	for _, f := range s.verdict.GetFindings() {
		masters := f.GetAffectedMasters()
		if f.GetMaster() != "" {
			masters = []string{f.GetMaster()}
		}
		for _, master := range masters {
			if f.GetClientsFailing() {
				counts[labelsOf(f, master)]++
			}
		}
	}
	counts.addTo(add)
}

// findingLabels are the values of the labels code, master, node, settling and severity.
type findingLabels [5]string

func labelsOf(f *sentinelv1.Finding, master string) findingLabels {
	severity := "warning"
	if f.IsProblem() {
		severity = "problem"
	}
	return findingLabels{f.GetCode(), master, f.GetNodeId(), strconv.FormatBool(f.GetSettling()), severity}
}

// findingCounts holds the number of findings for each set of labels.
type findingCounts map[findingLabels]uint32

func (counts findingCounts) addTo(add addSample) {
	for _, l := range slices.SortedFunc(maps.Keys(counts), func(a, b findingLabels) int {
		return slices.Compare(a[:], b[:])
	}) {
		add(float64(counts[l]), "code", l[0], "master", l[1], "node", l[2], "settling", l[3], "severity", l[4])
	}
}

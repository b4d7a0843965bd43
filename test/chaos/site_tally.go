package main

import (
	"fmt"
	"io"
	"time"

	"github.com/raftsentinel/raftsentinel/test/writer"
)

// siteResult is one group's cell in the table of a run with -sites.
type siteResult struct {
	fault, text string
	prediction  predictionResult
}

// predictionResult is how the prediction of explain --without-zone compares with the outcome.
type predictionResult int

const (
	noPrediction predictionResult = iota
	exactPrediction
	otherReplicaHadMoreData
	wrongPrediction
)

func (o siteOutcome) predictionResult() predictionResult {
	if o.site == nil {
		return noPrediction
	}
	switch predicted, actual := o.predictedAndActual(); {
	case predicted == actual:
		return exactPrediction
	case o.hadMoreData(actual, predicted):
		return otherReplicaHadMoreData
	}
	return wrongPrediction
}

// writePredictions writes how many predictions had each result, over all groups.
func (w *world) writePredictions(out io.Writer) {
	count := map[predictionResult]int{}
	for _, g := range w.groups {
		for _, r := range g.siteResults {
			count[r.prediction]++
		}
	}
	fmt.Fprintf(out, "\nexplain --without-zone: %d exact, %d with another replica that had a higher offset, %d wrong\n",
		count[exactPrediction], count[otherReplicaHadMoreData], count[wrongPrediction])
}

// summary returns the time without writes, the number of failovers and failbacks, and the number of
// lost writes. since is when the fault began.
func (o siteOutcome) summary(since time.Time) string {
	outage := "no master"
	if o.site == nil {
		outage = fmt.Sprintf("%.1f", writer.LongestGap(baseWrites(o.found), since).Seconds())
	} else if _, served := o.firstWriteWithoutSite(); served {
		outage = fmt.Sprintf("%.1f", o.outage().Seconds())
	}
	return fmt.Sprintf("%s / %d / %d", outage, len(o.history.failovers), len(o.lost))
}

// writeSiteTables writes the tables of a run with -sites in Markdown.
func (w *world) writeSiteTables(out io.Writer, o options, took time.Duration) {
	fmt.Fprintf(out, "\ntwo sites and a witness, seed %d, %v, down-after %v, failback-after %v\n",
		o.seed, took.Round(time.Second), downAfter, failbackAfter)
	titles := []any{"seconds without writes / failovers and failbacks / lost writes"}
	steps := len(w.groups[0].siteResults)
	for _, g := range w.groups {
		kind := string(g.guards)
		if g.manual {
			kind = "manual"
		}
		titles, steps = append(titles, g.home+", "+kind), min(steps, len(g.siteResults))
	}
	writeTableHeader(out, titles...)
	for i := range steps {
		cells := []any{w.groups[0].siteResults[i].fault}
		for _, g := range w.groups {
			cells = append(cells, g.siteResults[i].text)
		}
		writeTableRow(out, cells...)
	}
	w.writePredictions(out)
	w.tally.writeViolations(out, checkedPromises(o))
}

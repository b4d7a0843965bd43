package failover_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
)

// restoreChances has the preconditions of the [restoreEvents]. Those events make sense only in order, so
// [dice.withRestore] places them, and they have no weight.
var restoreChances = withPatterns([]chance{
	{0, "an operator begins to restore N keys on I", hasNoRestore, nil},
	{0, "an operator starts a restore of N keys on I", hasNoRestore, nil},
	{0, eitherCommand + " .*", func(_ *cluster, w eventArgs) bool { return w.process(0).isRunning() }, nil},
})

func hasNoRestore(c *cluster, _ eventArgs) bool { return !c.restore.run.isRunning() }

// withRestore inserts the steps of a data restore between the events, from the index first on. It returns the
// events, and the index after the last step. A restore begins early, because a damaged group refuses it.
func (d dice) withRestore(events []string, first int) ([]string, int) {
	draw, maxGap := d.restoreInStages, 3
	if d.IntN(2) == 0 {
		draw, maxGap = d.restoreInRequests, 1
	}
	at := first
	for _, step := range draw(d.pick(d.instances[1:]...)) {
		at = min(at+d.IntN(maxGap+1), len(events))
		events = slices.Insert(events, at, blanks.ReplaceAllStringFunc(step, d.fill))
		at++
	}
	return events, at
}

// withFaultAfterRestore begins some schedules with an undisturbed restore, and a fault just after its success.
func withFaultAfterRestore(s schedule, seed uint64) schedule {
	d := dice{Rand: rand.New(rand.NewPCG(seed, 100))}
	if s.ordinary || d.IntN(300) >= *restores {
		return s
	}
	events := []string{"an operator begins to restore " + d.pick("20", "1000") + " keys on B"}
	if d.IntN(4) == 0 {
		events = append(events, "the restore will wait for a replica")
	}
	events = append(events, "the restore finishes", d.pick("1s later", "6s later", "B receives 5 writes"),
		d.pick("B crashes", "B restarts", "B hangs", "A restarts", "all instances crash"))
	s.events = append(events, s.events...)
	return s
}

// restoreInStages draws a restore that stops only between its stages. Half of them are killed or canceled.
func (d dice) restoreInStages(target string) []string {
	steps := []string{
		"an operator begins to restore N keys on " + target,
		"the restore sends the file",
		"the restore promotes its replica",
		"the restore finishes",
	}
	if d.IntN(2) == 0 {
		return steps
	}
	return slices.Insert(steps, 1+d.IntN(len(steps)-1), d.pick(
		"the restore is killed",
		"an operator cancels the restore",
		"an operator cancels the restore, but that command is killed",
	))
}

// A command polls, so a number of requests alone would seldom stop it near a change. Every request of a restore
// or an undo is at most maxRequests after one of these landmarks.
var (
	restoreLandmarks = []string{
		"is about to send GetMaster", "is about to send StartMaintenance", "is about to send PauseMaster",
		"is about to send REPLICAOF", "sends the file", "is about to send BGSAVE", "promotes its replica",
		"is about to send ResumeMaster",
	}
	undoLandmarks = []string{
		"is about to send GetMaster", "is about to send PauseMaster", "is about to send REPLICAOF",
		"is about to send EndMaintenance", "is about to send ResumeMaster",
	}
)

const maxRequests = 12

// restoreInRequests draws a restore with a fault between two requests. Most are then undone, with another fault.
func (d dice) restoreInRequests(target string) []string {
	steps := []string{"an operator starts a restore of N keys on " + target}
	steps = append(steps, d.faultBetweenRequests("the restore", restoreLandmarks)...)
	switch d.IntN(3) {
	case 0:
		steps = append(steps, "the restore is interrupted")
		steps = append(steps, d.faultBetweenRequests("the restore", undoLandmarks)...)
	case 1:
		steps = append(steps, "an operator starts a cancellation")
		steps = append(steps, d.faultBetweenRequests("the cancellation", undoLandmarks)...)
		steps = append(steps, d.pick("the cancellation finishes", "the restore finishes"), "the cancellation finishes")
	}
	return append(steps, "the restore finishes")
}

// faultBetweenRequests draws the events that run a command up to some request, and a fault at that point.
func (d dice) faultBetweenRequests(command string, landmarks []string) []string {
	steps := []string{command + " " + d.pick(landmarks...)}
	if d.IntN(3) == 0 {
		steps = append(steps, "6s later") // A full resync finishes, so the next requests are not just polls.
	}
	if d.IntN(3) > 0 {
		limit := 1 + d.IntN(maxRequests) // Small numbers are more likely.
		steps = append(steps, fmt.Sprintf("%s sends %d requests", command, 1+d.IntN(limit)))
	}
	return append(steps, d.pick(
		command+" is killed",
		command+" will lose its next request",
		command+" will lose its next reply",
		"node n becomes the leader",
		d.pick("I crashes", "I restarts", "I hangs", "node n crashes"),
	))
}

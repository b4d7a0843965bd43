package failover_test

import (
	"slices"
	"strings"
)

// restoreEvents are the [events] of "sentinelctl data restore".
var restoreEvents = []event{
	{form("an operator begins to restore N keys on I"), func(c *cluster, w eventArgs) {
		c.beginRestore(w.redis(1), w.number(0))
	}},
	{form("the restore sends the file"), func(c *cluster, _ eventArgs) {
		c.continueRestore(c.sendFile, promotesTarget)
	}},
	{form("the restore promotes its replica"), func(c *cluster, _ eventArgs) {
		c.continueRestore(c.promoteTarget, finishesRestore)
	}},
	{form("the restore finishes"), func(c *cluster, _ eventArgs) {
		c.continueRestore(c.finishRestore, finishesRestore)
	}},
	{form("the restore is killed"), func(c *cluster, _ eventArgs) { c.restore = nil }},
	{form("an operator cancels the restore"), func(c *cluster, _ eventArgs) { c.cancelRestore() }},
	{form("an operator cancels the restore, but that command is killed"), func(c *cluster, _ eventArgs) {
		c.interruptCancel()
	}},
}

// restoreChances are the events of a data restore. They make sense only in order, so [dice.withRestore] places
// them, and they have no weight.
var restoreChances = withPatterns([]chance{
	{0, "an operator begins to restore N keys on I", hasNoRestore, nil},
	{0, "the restore sends the file", restoreIsAt(sendsFile), nil},
	{0, "the restore promotes its replica", restoreIsAt(promotesTarget), nil},
	{0, "the restore finishes", restoreIsAt(finishesRestore), nil},
})

func hasNoRestore(c *cluster, _ eventArgs) bool { return c.restore == nil }

func restoreIsAt(step restoreStep) func(*cluster, eventArgs) bool {
	return func(c *cluster, _ eventArgs) bool { return c.restore != nil && c.restore.next == step }
}

// withRestore inserts the steps of a data restore between the events, from the index first on. It returns the
// events, and the index after the last step. A restore begins early, because a damaged group refuses it.
func (d dice) withRestore(events []string, first int) ([]string, int) {
	var steps []string
	for _, x := range restoreChances {
		steps = append(steps, x.event)
	}
	steps[0] = strings.Replace(steps[0], " on I", " on "+d.pick(d.instances[1:]...), 1)
	if d.IntN(2) == 0 {
		steps = slices.Insert(steps, 1+d.IntN(len(steps)-1), d.pick(restoreInterruptions...))
	}
	at := first
	for _, step := range steps {
		at = min(at+d.IntN(4), len(events))
		events = slices.Insert(events, at, blanks.ReplaceAllStringFunc(step, d.fill))
		at++
	}
	return events, at
}

var restoreInterruptions = []string{
	"the restore is killed",
	"an operator cancels the restore",
	"an operator cancels the restore, but that command is killed",
}

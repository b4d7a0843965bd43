package failover_test

import (
	"fmt"
)

// These requests separate the stages of a restore.
var (
	pauseRequest     = "PauseMaster"
	transferRequest  = fmt.Sprintf("REPLICAOF %s %d", listenerAddr.Host, listenerAddr.Port)
	promotionRequest = "REPLICAOF NO ONE"
)

// eitherCommand is the subject of an event that applies to both commands; see [eventArgs.process].
const eitherCommand = "the (restore|cancellation)"

// restoreEvents are the [events] of "sentinelctl data restore". A command runs only during its own events.
var restoreEvents = []event{
	// These events run whole stages.
	{form("an operator begins to restore N keys on I"), func(c *cluster, w eventArgs) {
		c.startRestore(w.redis(1), w.number(0)).runPastRequest(pauseRequest)
	}},
	{form("the restore sends the file"), func(c *cluster, _ eventArgs) {
		c.restore.run.runPastRequest(transferRequest)
	}},
	{form("the restore promotes its replica"), func(c *cluster, _ eventArgs) {
		c.restore.run.runPastRequest(promotionRequest)
	}},
	{form("the restore will wait for a replica"), func(c *cluster, _ eventArgs) { c.restore.waits = true }},
	{form(eitherCommand + " finishes"), func(_ *cluster, w eventArgs) { w.process(0).finish() }},
	{form("an operator cancels the restore"), func(c *cluster, _ eventArgs) { c.startCancellation().finish() }},
	{form("an operator cancels the restore, but that command is killed"), func(c *cluster, _ eventArgs) {
		p := c.startCancellation()
		p.runPastRequest(pauseRequest)
		p.kill()
	}},

	// These events stop a command between any two requests. W is a Redis command or a method of the API.
	{form("an operator starts a restore of N keys on I"), func(c *cluster, w eventArgs) {
		c.startRestore(w.redis(1), w.number(0))
	}},
	{form("an operator starts a cancellation"), func(c *cluster, _ eventArgs) { c.startCancellation() }},
	{form(eitherCommand + " sends N requests?"), func(_ *cluster, w eventArgs) {
		w.process(0).sendRequests(int(w.number(1)))
	}},
	{form(eitherCommand + " is about to send W"), func(_ *cluster, w eventArgs) {
		w.process(0).runToRequest(w.text[1])
	}},

	// These events are the faults of a command.
	{form(eitherCommand + " will lose its next request"), func(_ *cluster, w eventArgs) {
		w.process(0).loss = losesRequest
	}},
	{form(eitherCommand + " will lose its next reply"), func(_ *cluster, w eventArgs) {
		w.process(0).loss = losesReply
	}},
	{form(eitherCommand + " is interrupted"), func(_ *cluster, w eventArgs) { w.process(0).interrupt() }},
	{form(eitherCommand + " is killed"), func(_ *cluster, w eventArgs) { w.process(0).kill() }},
}

func (w eventArgs) process(i int) *process {
	if w.text[i] == "restore" {
		return w.c.restore.run
	}
	return w.c.restore.cancellation
}

package text

// These texts replace the size of a loss in synchronous mode, where offsets also count barriers.
const (
	NoAcknowledgedLoss = "0 acknowledged through a proxy"
	LossOutsidePromise = "unknown, outside the promise of synchronous mode"
)

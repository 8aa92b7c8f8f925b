package muster

import "time"

// NextRun returns the backoff of a shard's work, and the time at which it ends.
func NextRun(w *Worker, shard int) (time.Duration, time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	next := orZero(w.delays[shard])
	return next.delay, next.until
}

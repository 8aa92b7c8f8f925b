package muster

import (
	"context"
	"fmt"
	"runtime/debug"
	"time"
)

// Shard is one grant of a shard to a [Worker]. It is safe for concurrent use.
type Shard struct {
	group    string
	number   int
	token    uint64
	ctx      workContext
	cancel   context.CancelCauseFunc
	progress progress

	// The worker's mutex guards the rest.
	hasStarted bool
	// users counts the running handlers, plus one until the work has returned.
	users   int
	failure *failure
	// abandonAt is when a stalled shard is released in any case, as a time of bootTime.
	abandonAt time.Duration
}

// Group returns the name of the shard's group.
func (s *Shard) Group() string { return s.group }

// Number returns the shard's number, from 0.
func (s *Shard) Number() int { return s.number }

// Token returns the fencing token, which is larger than that of every earlier owner of this shard.
// Send it with each write, and have the database reject older tokens per shard.
func (s *Shard) Token() uint64 { return s.token }

// Err returns nil while the work may continue, and afterwards always the same [*LostError]. It
// reads the clock, so it is correct even immediately after a pause.
func (s *Shard) Err() error { return causeOf(s.ctx) }

// Progress reports that the work is making progress. It is only needed with a ProgressTimeout.
func (s *Shard) Progress() { s.progress.isReported.Store(true) }

// workDelay postpones the next run of work that has ended by itself.
type workDelay struct {
	backoff
	until time.Time
}

// runWork is the body of a shard's goroutine.
func (s *session) runWork(shard *Shard, delay time.Duration) {
	defer s.giveBack(shard)
	w, log := s.worker, s.log.With("shard", shard.number)
	var begun time.Time
	var err error
	// Deferred, so that the shard is also released after a panic or runtime.Goexit.
	defer func() {
		if value := recover(); value != nil {
			err = fmt.Errorf("panic: %v", value)
			log.Error("muster: work panicked", "panic", value, "stack", string(debug.Stack()))
		}
		isEarly := shard.Err() == nil
		if isEarly {
			log.Warn("muster: work ended early; releasing its shard", "error", err)
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		shard.cancel(errFreed)
		if !isEarly {
			return
		}
		if err != nil {
			shard.failure = &failure{Reason: "error", Detail: truncate(err.Error(), 200)}
		}
		next := orZero(w.delays[shard.number])
		next.until = time.Now().Add(next.next(time.Since(begun), 10*time.Second))
		w.delays[shard.number] = &next
	}()
	if sleep(shard.ctx, delay) {
		w.mu.Lock()
		shard.hasStarted = true
		w.mu.Unlock()
		begun = time.Now()
		err = w.work(shard.ctx, shard)
	}
}

// checkProgress stops the work that has stalled, and later gives up waiting for it.
func (s *session) checkProgress() {
	s.worker.mu.Lock()
	defer s.worker.mu.Unlock()
	now := bootTime()
	for _, shard := range s.owned {
		if shard.abandonAt != 0 && now >= shard.abandonAt {
			s.release(shard)
		}
		if !shard.hasStarted {
			continue
		}
		if stall := shard.progress.check(); stall != nil && !shard.ctx.isCancelled() {
			s.log.Error("muster: giving up a shard", "shard", shard.number, "error", stall.Detail)
			shard.failure = &failure{Reason: stall.Reason, Detail: stall.Detail}
			shard.abandonAt = now + s.grace
			shard.cancel(stall)
		}
	}
}

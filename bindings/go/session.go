package muster

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"
)

const (
	// leaveTimeout is how long a worker whose work has ended waits for the `left` line.
	leaveTimeout = 2 * time.Second
	// defaultReleaseTimeout is the agent's.
	defaultReleaseTimeout = 30 * time.Second
)

var errLeaving = &LostError{"leaving", "the worker is leaving its group"}

// session is one membership of a worker in its group, from the request to the end of its lease.
type session struct {
	worker *Worker
	lease  *lease
	log    *slog.Logger
	// changed wakes run, and queued wakes sendRequests.
	changed, queued chan struct{}

	// The worker's mutex guards the rest. id does not change once it is set.
	id    string
	owned map[int]*Shard
	// granted has the latest token of each shard, because a resumed agent repeats its grants.
	granted map[int]uint64
	// releases are no longer in owned, and still to be sent.
	releases []failedShard
	// releasing has the tokens of the releases that the agent has not yet confirmed.
	releasing map[int]uint64
	// joins counts the `joined` lines. A leave must be repeated after each.
	joins     int
	isLeaving bool
	grace     time.Duration
	inboxes   []*Inbox
}

func newSession(w *Worker) *session {
	return &session{
		worker: w, lease: newLease(w.ctx, w.client, w.request),
		log:     w.client.log().With("group", w.group),
		changed: make(chan struct{}, 1), queued: make(chan struct{}, 1),
		owned: map[int]*Shard{}, granted: map[int]uint64{}, releasing: map[int]uint64{},
	}
}

// run returns when the lease has ended, and all work has returned or counts as hung.
func (s *session) run() {
	var running sync.WaitGroup
	for _, task := range []func(){s.readLines, s.sendRequests} {
		running.Add(1)
		go func() {
			defer running.Done()
			task()
		}()
	}
	s.supervise()
	running.Wait()
	if cause := context.Cause(s.lease.ctx); s.worker.ctx.Err() == nil {
		s.log.Warn("muster: not in the shard group; joining again", "error", cause)
	}
	if s.awaitWork() {
		for _, inbox := range s.inboxes {
			// A handler of a stalled shard may never return.
			select {
			case <-inbox.done:
			case <-time.After(checkInterval):
			}
		}
	}
	s.lease.conn.close()
}

// supervise enforces the lease and the deadlines for progress, and leaves when that is requested.
func (s *session) supervise() {
	w, leave := s.worker, s.worker.ctx.Done()
	var unconfirmed <-chan time.Time
	for s.lease.ctx.Err() == nil {
		select {
		case <-leave:
			leave = nil
			s.beginLeave()
		case <-unconfirmed:
			s.lease.lose(errLeaving)
		case <-time.After(s.lease.nextCheck()):
		case <-s.lease.ctx.Done():
		}
		w.mu.Lock()
		hasShards, isLeaving := len(s.owned) > 0, s.isLeaving
		w.mu.Unlock()
		// Without shards, nothing depends on the lease.
		if hasShards {
			s.lease.check()
		} else if isLeaving && unconfirmed == nil {
			unconfirmed = time.After(leaveTimeout)
		}
		if w.options.ProgressTimeout > 0 {
			s.checkProgress()
		}
	}
}

func (s *session) beginLeave() {
	s.worker.mu.Lock()
	defer s.worker.mu.Unlock()
	s.isLeaving = true
	for _, shard := range s.owned {
		shard.cancel(errLeaving)
	}
	if s.id == "" {
		s.lease.lose(errLeaving)
	}
	notify(s.queued)
}

// awaitWork reports whether all work has returned. Work that hangs must not keep the worker from
// joining again.
func (s *session) awaitWork() bool {
	left := max(0, time.Duration(s.lease.expiry.Load())-bootTime())
	hung := time.After(left + cmp.Or(s.worker.options.ReleaseTimeout, defaultReleaseTimeout))
	for {
		s.worker.mu.Lock()
		count := len(s.owned)
		s.worker.mu.Unlock()
		if count == 0 {
			return true
		}
		select {
		case <-s.changed:
		case <-hung:
			s.log.Error("muster: work ignores its context; no longer waiting", "shards", count)
			return false
		}
	}
}

func (s *session) readLines() {
	err := s.lease.open()
	if err == nil {
		s.lease.trackBacklog()
	}
	if !errors.Is(err, ErrNoAgent) {
		s.worker.hasReached = true
	} else if !s.worker.hasReached && isDenied(err) {
		s.worker.fail(err)
	}
	for err == nil && s.lease.ctx.Err() == nil {
		var line *shardLine
		if line, err = readLease(s.lease, (*shardLine).isKnown, s.withOwned); err == nil {
			err = s.worker.client.explainVersion(s.lease.ctx, s.apply(line))
		}
	}
	if s.lease.ctx.Err() != nil {
		return
	}
	// A new request may succeed where a resume has failed.
	if !isTransient(err) && !errors.Is(err, ErrStaleToken) && !s.lease.isResuming.Load() {
		s.worker.fail(err)
	}
	reason := Code("agent-gone")
	errors.As(err, &reason)
	s.lease.lose(&LostError{string(reason), err.Error()})
}

func (l *shardLine) isKnown() bool {
	return slices.Contains([]string{
		"joined", "waiting", "acquired", "renewed", "revoke", "lost", "refused", "left",
	}, l.State)
}

// withOwned lists the shards that a resumed worker keeps. That releases all others.
func (s *session) withOwned(r request) request {
	s.worker.mu.Lock()
	defer s.worker.mu.Unlock()
	kept := []shardToken{}
	for _, shard := range s.owned {
		kept = append(kept, shardToken{Shard: shard.number, Token: shard.token})
	}
	return r.withJSON(shardTokens{kept})
}

func (s *session) apply(line *shardLine) error {
	s.worker.mu.Lock()
	defer s.worker.mu.Unlock()
	switch line.State {
	case "joined":
		s.onJoined(line)
	case "waiting":
		s.log.Info("muster: waiting for shards", "reason", line.Reason, "detail", line.Detail)
	case "acquired", "renewed":
		if err := s.lease.renew(line.Until, line.GraceMs, line.Secret); err != nil {
			return err
		}
		s.grace = time.Duration(s.lease.expiry.Load() - s.lease.stopAt.Load())
		for _, grant := range line.Shards {
			s.onGranted(grant)
		}
	case "revoke":
		for _, grant := range line.Shards {
			if shard := s.owned[grant.Shard]; shard != nil && shard.token == grant.Token {
				shard.cancel(&LostError{"revoked", "it is moving to another worker"})
			}
		}
	case "lost":
		s.lease.lose(&LostError{line.Reason, line.Detail})
	case "left":
		s.lease.lose(errLeaving)
	case "refused":
		return refusal(line.Reason, line.Detail, "shards-full")
	}
	return nil
}

func (s *session) onJoined(line *shardLine) {
	w := s.worker
	s.joins++
	notify(s.queued)
	if s.joins > 1 {
		return
	}
	select {
	case <-w.joined:
	default:
		close(w.joined)
	}
	s.id, w.name = line.Session, line.Worker
	for topic, handler := range w.options.Handlers {
		inbox := &Inbox{
			client: w.client, topic: topic, handler: handler,
			limit: defaultMaxConcurrent, session: s,
		}
		inbox.start(s.lease.ctx, nil)
		s.inboxes = append(s.inboxes, inbox)
	}
}

func (s *session) onGranted(grant shardToken) {
	w, earlier := s.worker, s.owned[grant.Shard]
	switch {
	case earlier != nil && earlier.token == grant.Token:
		return
	case earlier != nil:
		// The earlier grant has ended unnoticed, and its work still runs.
		s.lease.lose(&LostError{"not-known", "the agent has granted an owned shard again"})
		return
	case s.isLeaving || s.granted[grant.Shard] == grant.Token:
		s.queueRelease(failedShard{Shard: grant.Shard, Token: grant.Token})
		return
	}
	shard := &Shard{
		group: w.group, number: grant.Shard, token: grant.Token, users: 1,
		progress: progress{limit: w.options.ProgressTimeout},
	}
	shard.ctx, shard.cancel = s.lease.newWorkContext()
	s.owned[grant.Shard], s.granted[grant.Shard] = shard, grant.Token
	go s.runWork(shard, time.Until(orZero(w.delays[grant.Shard]).until))
}

// notify wakes the goroutine that waits for this channel, now or when it next does.
func notify(channel chan struct{}) {
	select {
	case channel <- struct{}{}:
	default:
	}
}

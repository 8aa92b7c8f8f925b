package muster

import "time"

// beginCall begins a call to a shard, and returns that shard, which stays owned until giveBack.
//
// The agent forwards a call to the next owner when it refuses to begin it, which it does only after
// the release. So a call to a shard whose work is stopping waits for that.
func (s *session) beginCall(number int, deadline time.Time, begin func() error) (*Shard, error) {
	pause := func() bool { return sleep(s.lease.ctx, retryDelay) && time.Now().Before(deadline) }
	shard, isStopping := s.borrow(number)
	for ; isStopping; shard, isStopping = s.borrow(number) {
		if !pause() {
			return nil, ErrAbandon
		}
	}
	if err := begin(); err != nil {
		if shard != nil {
			s.giveBack(shard)
		}
		return nil, err
	}
	// The call has overtaken the line that grants its shard.
	for shard == nil {
		if shard, isStopping = s.borrow(number); isStopping || shard == nil && !pause() {
			return nil, ErrAbandon
		}
	}
	return shard, nil
}

// borrow returns the shard if it takes calls. isStopping is whether it no longer does, while the
// agent may still regard this worker as its owner.
func (s *session) borrow(number int) (_ *Shard, isStopping bool) {
	s.worker.mu.Lock()
	isOwned := s.owned[number] != nil
	s.worker.mu.Unlock()
	if isOwned {
		s.lease.check()
	} else {
		s.lease.backlog.Load().awaitEmpty(s.lease.ctx, checkInterval)
	}
	s.worker.mu.Lock()
	defer s.worker.mu.Unlock()
	shard := s.owned[number]
	if s.lease.ctx.Err() != nil || shard != nil && shard.ctx.isCancelled() {
		return nil, true
	}
	if shard == nil {
		_, isStopping = s.releasing[number]
		return nil, isStopping
	}
	shard.users++
	return shard, false
}

func (s *session) giveBack(shard *Shard) {
	s.worker.mu.Lock()
	defer s.worker.mu.Unlock()
	if shard.users--; shard.users == 0 {
		s.release(shard)
	}
}

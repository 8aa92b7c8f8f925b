package muster

import (
	"net/http"
	"slices"
)

// maxFailures is the most failures in one request.
const maxFailures = 256

// release gives up a shard. It leaves s.owned first, so that a resume never lists a shard whose
// release may have been sent. The caller holds the mutex.
func (s *session) release(shard *Shard) {
	// Work that has stalled may return after its shard was granted again.
	if s.owned[shard.number] != shard {
		return
	}
	delete(s.owned, shard.number)
	why := orZero(shard.failure)
	s.queueRelease(failedShard{
		Shard: shard.number, Token: shard.token, Reason: why.Reason, Detail: why.Detail,
	})
	notify(s.changed)
}

// queueRelease takes a shard without a Reason as a plain release.
func (s *session) queueRelease(shard failedShard) {
	s.releases = append(s.releases, shard)
	s.releasing[shard.Shard] = shard.Token
	notify(s.queued)
}

// sendRequests sends the leave and the releases until the lease ends. After that, closing the
// lease's connection releases everything.
func (s *session) sendRequests() {
	ctx, leftAt := s.lease.ctx, 0
	for {
		select {
		case <-s.queued:
		case <-ctx.Done():
			return
		}
		s.worker.mu.Lock()
		// A restarted agent does not know the session yet. Its `joined` line wakes this loop.
		if s.joins == 0 || s.lease.isResuming.Load() {
			s.worker.mu.Unlock()
			continue
		}
		joins, releases, mustLeave := s.joins, s.releases, s.isLeaving && leftAt != s.joins
		s.releases = nil
		s.worker.mu.Unlock()

		// The leave goes first, so that the released shards are not granted to this worker again.
		var err error
		if mustLeave {
			if err = s.post("leave", nil); err == nil || statusOf(err) == http.StatusConflict {
				leftAt, err = joins, nil
			}
		}
		if err == nil {
			err = s.sendReleases(releases)
		}
		if err != nil {
			sleep(ctx, 5*retryDelay)
			s.worker.mu.Lock()
			s.releases = append(s.releases, releases...)
			s.worker.mu.Unlock()
			notify(s.queued)
		}
	}
}

// sendReleases may be repeated after an error, because the agent rejects a released token.
func (s *session) sendReleases(releases []failedShard) error {
	var failed, plain []failedShard
	for _, shard := range releases {
		if shard.Reason != "" {
			failed = append(failed, shard)
		} else {
			plain = append(plain, shard)
		}
	}
	for batch := range slices.Chunk(failed, maxFailures) {
		if err := s.post("fail", failedShards{batch}); statusOf(err) == http.StatusConflict {
			// Some are already released, and sendPlain finds the others.
			plain = append(plain, batch...)
		} else if err != nil {
			return err
		}
	}
	if err := s.sendPlain(plain); err != nil {
		return err
	}
	s.worker.mu.Lock()
	defer s.worker.mu.Unlock()
	for _, shard := range releases {
		if s.releasing[shard.Shard] == shard.Token {
			delete(s.releasing, shard.Shard)
		}
	}
	return nil
}

func (s *session) sendPlain(releases []failedShard) error {
	if len(releases) == 0 {
		return nil
	}
	var tokens []shardToken
	for _, shard := range releases {
		tokens = append(tokens, shardToken{Shard: shard.Shard, Token: shard.Token})
	}
	err := s.post("release", shardTokens{tokens})
	if statusOf(err) != http.StatusConflict {
		return err
	}
	if len(releases) == 1 {
		return nil
	}
	// A resume has already released some, and the agent rejects a request as a whole.
	half := len(releases) / 2
	if err := s.sendPlain(releases[:half]); err != nil {
		return err
	}
	return s.sendPlain(releases[half:])
}

func (s *session) post(action string, body any) error {
	r := newRequest("POST", "/v1/shards/%s/%s", s.worker.group, action).param("session", s.id)
	if body != nil {
		r = r.withJSON(body)
	}
	return s.worker.client.do(s.lease.ctx, r)
}

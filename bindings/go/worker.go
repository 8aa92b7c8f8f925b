package muster

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"
)

// Work runs in its own goroutine for each shard that a worker owns. It must return soon after ctx
// is cancelled, and returning releases the shard.
//
// If it returns earlier, its next run for that shard is delayed, by 100 ms at first and up to 10 s.
// An error or a panic is then a failure, and a shard that keeps failing goes to another worker.
type Work func(ctx context.Context, shard *Shard) error

// ShardOptions are the options of [Client.JoinShards] and [Client.RunShards].
type ShardOptions struct {
	// Worker is a name that is stable across restarts. By default the agent generates one.
	Worker string
	// Grace keeps the shards of a stopped worker for the next one of that name. It requires Worker.
	Grace time.Duration
	// ReleaseTimeout is the time within which work must return after a revoke, or the worker loses
	// all its shards. The default is 30 seconds.
	ReleaseTimeout time.Duration
	// ProgressTimeout gives up a shard as failed unless [Shard.Progress] is called at least this
	// often. It is released after the termination grace, even if its work still runs.
	ProgressTimeout time.Duration
	// Handlers serve the calls to this worker's shards, by topic. A handler runs concurrently with
	// the shard's work, and has the same context. The shard is not released until it has returned.
	// Once that context is cancelled, new calls wait for the next owner. A call that begins at
	// that very moment has a context that lasts until its deadline or the loss of the lease.
	Handlers map[string]Handler
}

// Worker is a member of a shard group. It keeps its shards while the agent restarts. If it loses
// its lease, it stops all work and joins again. It is safe for concurrent use.
type Worker struct {
	client  *Client
	group   string
	request request
	work    Work
	options ShardOptions
	// ctx ends when the worker is to leave.
	ctx          context.Context
	cancel       context.CancelFunc
	joined, done chan struct{}
	// hasReached belongs to the goroutine that reads the lines of the current session.
	hasReached bool

	// mu also guards the state of the session and its shards.
	mu      sync.Mutex
	name    string
	session *session
	delays  map[int]*workDelay
	err     error
}

// JoinShards joins a group of count shards, and returns when the agent has accepted the worker. It
// retries until ctx ends while the agent is down. All workers of a group must pass the same count,
// or they fail with [ErrShardCount].
func (c *Client) JoinShards(
	ctx context.Context, group string, count int, work Work, options *ShardOptions,
) (*Worker, error) {
	o := orZero(options)
	if err := errors.Join(checkProgressTimeout(o.ProgressTimeout), contextError(ctx)); err != nil {
		return nil, err
	}
	o.Handlers = maps.Clone(o.Handlers)
	isNil := func(h Handler) bool { return h == nil }
	if work == nil || slices.ContainsFunc(slices.Collect(maps.Values(o.Handlers)), isNil) {
		return nil, invalid("the work or a handler is nil: pass a function")
	}
	w := &Worker{
		client: c, group: group, work: work, options: o, delays: map[int]*workDelay{},
		joined: make(chan struct{}), done: make(chan struct{}),
		request: newRequest("POST", "/v1/shards/%s", group).param("count", strconv.Itoa(count)).
			optional("worker", o.Worker).optional("grace", formatDuration(o.Grace)).
			optional("release_timeout", formatDuration(o.ReleaseTimeout)),
	}
	w.ctx, w.cancel = context.WithCancel(context.WithoutCancel(ctx))
	go w.run()
	select {
	case <-w.joined:
		return w, nil
	case <-w.done:
	case <-ctx.Done():
	}
	return nil, cmp.Or(w.Close(), contextError(ctx))
}

// RunShards is like [Client.JoinShards], but blocks until ctx ends. It then leaves the group as
// [Worker.Close] does, and returns nil. It returns earlier only with a permanent error.
func (c *Client) RunShards(
	ctx context.Context, group string, count int, work Work, options *ShardOptions,
) error {
	w, err := c.JoinShards(ctx, group, count, work, options)
	if err != nil {
		if errors.Is(err, ctx.Err()) {
			return nil
		}
		return err
	}
	defer context.AfterFunc(ctx, w.Leave)()
	<-w.done
	return w.Close()
}

// Name returns the worker's name in the group's table. A generated name changes with each join.
func (w *Worker) Name() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.name
}

// Shards returns the shards that the worker owns and has not been asked to stop, in order.
func (w *Worker) Shards() []*Shard {
	w.mu.Lock()
	shards := slices.Collect(maps.Values(w.session.owned))
	w.mu.Unlock()
	slices.SortFunc(shards, func(a, b *Shard) int { return a.number - b.number })
	return slices.DeleteFunc(shards, func(shard *Shard) bool { return shard.Err() != nil })
}

// Leave starts to leave the group, without waiting.
func (w *Worker) Leave() { w.cancel() }

// Done is closed when the worker has ended: after it has left, or after a permanent error.
func (w *Worker) Done() <-chan struct{} { return w.done }

// Close leaves the group: it cancels all work, and releases each shard when its work has returned.
// It does not wait for work that has stalled, or still runs ReleaseTimeout after its lease has
// expired. It returns the error that ended the worker, if any. Work must call Leave instead.
func (w *Worker) Close() error {
	w.Leave()
	<-w.done
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}

// fail makes the worker leave, and Close return this error.
func (w *Worker) fail(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err == nil && w.name != "" {
		w.client.log().Error("muster: leaving the shard group", "group", w.group, "error", err)
	}
	w.err = cmp.Or(w.err, err)
	w.Leave()
}

func (w *Worker) run() {
	defer close(w.done)
	var rejoin backoff
	for w.ctx.Err() == nil {
		begun, s := time.Now(), newSession(w)
		w.mu.Lock()
		w.session = s
		w.mu.Unlock()
		s.run()
		sleep(w.ctx, rejoin.next(time.Since(begun), 2*time.Second))
	}
}

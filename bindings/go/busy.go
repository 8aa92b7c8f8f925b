package muster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"syscall"
	"time"
)

// maxBusyDelay is the longest pause between two attempts of a request in a burst.
const maxBusyDelay = 500 * time.Millisecond

// errEvicted marks a connection that was closed before anything was written. An agent that is over
// its limit does that to a slow client.
var errEvicted = errors.New("the request was not sent")

// isBusy reports whether a request had no effect, because there are too many others.
func isBusy(err error) bool {
	return err != nil && isAny(err, Code("too-many-connections"), Code("too-many-waiting"),
		errEvicted, syscall.EAGAIN, syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM)
}

// whileBusy repeats an attempt until it is admitted, ctx ends or the timeout has passed. A timeout
// of zero is no limit.
func whileBusy(
	ctx context.Context, timeout time.Duration, attempt func() (*conn, error),
) (*conn, error) {
	begun := time.Now()
	for delay := retryDelay; ; delay = min(2*delay, maxBusyDelay) {
		conn, err := attempt()
		// The error of a context includes its cause, which may be that of another request.
		if !isBusy(err) || ctx.Err() != nil {
			return conn, err
		}
		conn.close()
		// Without jitter, the burst would arrive again all at once.
		pause := delay/2 + rand.N(delay/2)
		if timeout != 0 && time.Since(begun)+pause >= timeout {
			return nil, err
		}
		if !sleep(ctx, pause) {
			return nil, fmt.Errorf("%w: %w", contextError(ctx), err)
		}
	}
}

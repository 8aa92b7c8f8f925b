package muster

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// clockTolerance is far below the part of a lease that a holder keeps in reserve.
	clockTolerance = 20 * time.Millisecond
	// offsetLifetime is short, because restoring a checkpoint changes the offset.
	offsetLifetime = 100 * time.Millisecond
)

type cachedOffset struct {
	header string
	readAt time.Time
}

var lastOffset atomic.Pointer[cachedOffset]

// offsetHeader lets the agent convert its times to this process's time namespace.
func offsetHeader() string {
	// Only the wall clock shows the time that has passed since a checkpoint.
	now := time.Now().Round(0)
	last := lastOffset.Load()
	if last != nil && now.Sub(last.readAt).Abs() < offsetLifetime {
		return last.header
	}
	// Without this file the offset is taken as zero, and verifyClock detects if that is wrong.
	offsets, err := os.ReadFile("/proc/self/timens_offsets")
	if last != nil && isBusy(err) {
		return last.header
	}
	header := fmt.Sprintf("Muster-Clock-Offset: %d\r\n", parseOffset(string(offsets)))
	lastOffset.Store(&cachedOffset{header, now})
	return header
}

// parseOffset returns nanoseconds. The format is that of time_namespaces(7).
func parseOffset(offsets string) int64 {
	_, line, _ := strings.Cut(offsets, "boottime")
	var seconds, nanoseconds int64
	_, _ = fmt.Sscan(line, &seconds, &nanoseconds)
	return seconds*1e9 + nanoseconds
}

// verifyClock checks that the agent's time lies between the request and the response.
func verifyClock(header string, sent time.Duration) error {
	seconds, err := strconv.ParseFloat(header, 64)
	if err != nil {
		return nil // Only responses that contain times have the header.
	}
	agent := fromSeconds(seconds)
	skew := agent - max(sent, min(agent, bootTime()))
	if skew.Abs() <= clockTolerance {
		return nil
	}
	return fmt.Errorf("%w: its CLOCK_BOOTTIME differs from that of this process by %v, so leases "+
		"and deadlines would be wrong; run both on the same kernel, and in a time namespace, "+
		"mount /proc", ErrClock, skew.Round(time.Millisecond))
}

func fromSeconds(seconds float64) time.Duration { return time.Duration(seconds * 1e9) }

func formatSeconds(seconds float64) string { return strconv.FormatFloat(seconds, 'f', -1, 64) }

// formatDuration returns "" for zero, which selects the agent's default.
func formatDuration(d time.Duration) string {
	switch {
	case d == 0:
		return ""
	case d%time.Second == 0:
		return strconv.FormatInt(int64(d/time.Second), 10) + "s"
	case d > 0:
		d = max(d, time.Millisecond)
	}
	return strconv.FormatInt(d.Milliseconds(), 10) + "ms"
}

// agentTimeout shortens limit so that the agent gives up slightly before ctx ends. Its response
// then says what happened.
func agentTimeout(ctx context.Context, limit time.Duration) time.Duration {
	deadline, ok := ctx.Deadline()
	if !ok {
		return limit
	}
	left := time.Until(deadline)
	return min(limit, max(time.Millisecond, left-min(left/10, 500*time.Millisecond)))
}

// sleep reports whether the time has passed before ctx ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// backoff is a delay that doubles with each attempt that ends early.
type backoff struct{ delay time.Duration }

func (b *backoff) next(lasted, limit time.Duration) time.Duration {
	if lasted >= 10*time.Second {
		b.delay = 0
	}
	b.delay = min(limit, max(100*time.Millisecond, 2*b.delay))
	return b.delay
}

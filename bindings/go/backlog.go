package muster

import (
	"context"
	"net"
	"sync"
	"syscall"
	"time"
)

// backlog is what has arrived on a connection, and has not yet been applied by the goroutine that
// reads it. Other goroutines can wait until it is empty. A nil backlog is always empty.
type backlog struct {
	socket syscall.RawConn

	mu sync.Mutex
	// isIdle is set while the reader has applied all that it took from the socket.
	isIdle   bool
	hasEnded bool
	// emptied is nil unless a goroutine waits.
	emptied chan struct{}
}

func newBacklog(raw *net.UnixConn) *backlog {
	socket, _ := raw.SyscallConn() // This fails only for nil.
	return &backlog{socket: socket}
}

// awaitData precedes each read. It leaves the data in the socket, so that there is no moment at
// which the reader has data and counts as idle.
func (b *backlog) awaitData() {
	// The read that follows reports any error.
	_ = b.socket.Read(func(fd uintptr) bool {
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.isIdle = !isReadable(fd); b.isIdle {
			b.wake()
		}
		return !b.isIdle
	})
}

// end reports that the connection is no longer read.
func (b *backlog) end() {
	if b != nil {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.hasEnded = true
		b.wake()
	}
}

func (b *backlog) wake() {
	if b.emptied != nil {
		close(b.emptied)
		b.emptied = nil
	}
}

// awaitEmpty never waits for the agent, only for the reader.
func (b *backlog) awaitEmpty(ctx context.Context, limit time.Duration) {
	if b == nil {
		return
	}
	b.mu.Lock()
	if b.hasEnded || b.isIdle && !b.hasData() {
		b.mu.Unlock()
		return
	}
	if b.emptied == nil {
		b.emptied = make(chan struct{})
	}
	emptied := b.emptied
	b.mu.Unlock()
	select {
	case <-emptied:
	case <-ctx.Done():
	case <-time.After(limit):
	}
}

func (b *backlog) hasData() (result bool) {
	_ = b.socket.Control(func(fd uintptr) { result = isReadable(fd) })
	return result
}

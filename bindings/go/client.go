package muster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
)

// Client is a client of one agent. It is safe for concurrent use.
type Client struct {
	// Logger receives what happens in the background, such as the failure of a shard's work. The
	// default is [slog.Default]. Set it before using the client.
	Logger *slog.Logger

	socket string
	pool   pool
}

// Dial finds the agent at socket. If that is empty, it uses MUSTER_SOCKET, or else the first of the
// default paths where an agent is listening. The client keeps working when the agent restarts.
func Dial(ctx context.Context, socket string) (*Client, error) {
	if runtime.GOOS != "linux" {
		return nil, fmt.Errorf("%w: the agent runs only on Linux", errors.ErrUnsupported)
	}
	var failures []error
	for _, candidate := range socketCandidates(socket) {
		conn, err := whileBusy(ctx, requestTimeout, func() (*conn, error) {
			return dial(ctx, candidate)
		})
		if err == nil {
			conn.close()
			return &Client{socket: candidate}, nil
		}
		failures = append(failures, err)
	}
	return nil, errors.Join(failures...)
}

// DialWait is like [Dial], but waits for an agent to start until ctx ends.
func DialWait(ctx context.Context, socket string) (*Client, error) {
	for {
		client, err := Dial(context.WithoutCancel(ctx), socket)
		if !isTransient(err) || isDenied(err) {
			return client, err
		}
		if !sleep(ctx, 2*retryDelay) {
			return nil, fmt.Errorf("%w: %w", contextError(ctx), err)
		}
	}
}

// Socket returns the path of the agent's socket.
func (c *Client) Socket() string { return c.socket }

// Close closes the idle connections, and keeps none from then on. It does not affect locks,
// workers, inboxes, apps or streams. It always returns nil.
func (c *Client) Close() error {
	c.pool.close()
	return nil
}

func (c *Client) log() *slog.Logger { return cmp.Or(c.Logger, slog.Default()) }

// orZero returns a copy of the options, or the defaults for nil.
func orZero[T any](options *T) T { return *cmp.Or(options, new(T)) }

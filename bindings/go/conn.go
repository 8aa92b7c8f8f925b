package muster

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	// maxResponse is enough for 65,536 members with all their tags.
	maxResponse = 256 << 20
	// retryDelay is the pause between two attempts to reach an agent that is restarting.
	retryDelay = 10 * time.Millisecond
)

// conn is one HTTP connection to the agent. net/http's client does not fit: it repeats requests,
// reads ahead, and closes a connection when a context ends. Here, reading renews a lease or begins
// a call, and closing releases a lock.
type conn struct {
	socket string
	raw    *net.UnixConn
	reader *bufio.Reader

	// ctx interrupts reads and writes, but leaves the connection open.
	ctx      context.Context
	stopWait func() bool
	// readLimit is the most bytes to take from the kernel at once, or 0 for no limit.
	readLimit int
	// readErr is the last error of the socket, as opposed to one of a parser.
	readErr error
	// backlog is set if the connection carries the renewals of a lease.
	backlog *backlog

	// isSent is whether any part of the request was written.
	isSent   bool
	sentAt   time.Duration
	response *http.Response
	// unread is the part of the body that was received, but not yet returned.
	unread     []byte
	isComplete bool

	// For the pool.
	user    [2]int
	expires time.Duration
}

// dial never blocks. It fails while the listen queue is full.
func dial(ctx context.Context, socket string) (*conn, error) {
	if ctx.Err() != nil {
		return nil, contextError(ctx)
	}
	if err := checkSocket(socket); err != nil {
		return nil, noAgent(socket, err)
	}
	raw, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: socket, Net: "unix"})
	if err != nil {
		return nil, noAgent(socket, err)
	}
	c := &conn{socket: socket, raw: raw, ctx: context.Background()}
	c.reader = bufio.NewReader(c)
	return c, nil
}

func noAgent(socket string, err error) error {
	var errno syscall.Errno
	if errors.As(err, &errno) {
		err = errno
	}
	advice := "start the agent, or set MUSTER_SOCKET to the path of its socket"
	if isDenied(err) {
		advice = "add this user to the group that owns the socket"
	} else if errors.Is(err, syscall.EMFILE) {
		advice = "raise this process's limit on open files, or send fewer requests at a time"
	} else if isBusy(err) {
		advice = "check whether the agent is suspended or its host is overloaded"
	}
	return fmt.Errorf("%w at %s (%w): %s", ErrNoAgent, socket, err, advice)
}

// bind makes the end of ctx interrupt the connection.
func (c *conn) bind(ctx context.Context) {
	c.ctx, c.stopWait = ctx, context.AfterFunc(ctx, c.interrupt)
}

// unbind undoes bind, and reports whether the connection is still usable.
func (c *conn) unbind() bool {
	isUsable := c.stopWait == nil || c.stopWait()
	c.ctx, c.stopWait = context.Background(), nil
	return isUsable
}

func (c *conn) interrupt() { _ = c.raw.SetDeadline(time.Unix(1, 0)) }

// setTimeout limits all further reads and writes together. Zero removes the limit.
func (c *conn) setTimeout(timeout time.Duration) {
	var deadline time.Time
	if timeout != 0 {
		deadline = time.Now().Add(timeout)
	}
	_ = c.raw.SetDeadline(deadline)
	if c.ctx.Err() != nil {
		c.interrupt()
	}
}

func (c *conn) close() {
	if c != nil {
		c.unbind()
		_ = c.raw.Close()
	}
}

// Read implements [io.Reader] for c.reader.
func (c *conn) Read(buffer []byte) (n int, err error) {
	if c.readLimit > 0 {
		buffer = buffer[:min(len(buffer), c.readLimit)]
	}
	if c.backlog != nil {
		c.backlog.awaitData()
	}
	n, err = c.raw.Read(buffer)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		// The data may have arrived in time, while this process was paused or busy.
		c.setTimeout(50 * time.Millisecond)
		n, err = c.raw.Read(buffer)
	}
	c.readErr = err
	return n, err
}

// send writes a request, and reads the head of a successful response.
func (c *conn) send(ctx context.Context, r request) error {
	c.isSent, c.isComplete, c.unread = false, false, nil
	if ctx.Err() != nil {
		return contextError(ctx)
	}
	c.bind(ctx)
	c.setTimeout(r.timeout)
	c.sentAt = bootTime()
	// After a failed write, there may still be a response that explains it.
	written, writeErr := c.raw.Write(r.encode())
	c.isSent = written > 0
	var asked *http.Request
	if r.method == http.MethodHead {
		asked = &http.Request{Method: r.method}
	}
	var err error
	if c.response, err = http.ReadResponse(c.reader, asked); err != nil {
		if !c.isSent && errors.Is(writeErr, syscall.EPIPE) {
			return fmt.Errorf("%w: %w", errEvicted, c.explain(err))
		}
		return c.explain(err)
	}
	switch mediaType := c.mediaType(); {
	case c.response.StatusCode >= 300:
		return c.readProblem()
	case writeErr != nil:
		return c.disconnected(writeErr)
	case r.accept != "" && mediaType != r.accept:
		return unexpected(c.socket, "its content type is "+strconv.Quote(mediaType))
	}
	return verifyClock(c.response.Header.Get("Muster-Clock"), c.sentAt)
}

func (c *conn) mediaType() string {
	mediaType, _, _ := strings.Cut(c.response.Header.Get("Content-Type"), ";")
	return mediaType
}

func (c *conn) readProblem() error {
	body, err := c.readBody()
	if err != nil {
		return err
	}
	problem := &Problem{}
	if json.Unmarshal(body, problem) != nil || !strings.HasPrefix(problem.Type, problemPrefix) {
		return unexpected(c.socket, "status "+c.response.Status)
	}
	return problem
}

// readBody returns the rest of the body.
func (c *conn) readBody() ([]byte, error) {
	for !c.isComplete {
		if err := c.fill(); err != nil {
			return nil, err
		}
	}
	return c.unread, nil
}

// readLine returns the next line of a stream. The end of the stream is an error.
func (c *conn) readLine() ([]byte, error) {
	for searched := 0; ; {
		if end := bytes.IndexByte(c.unread[searched:], '\n'); end >= 0 {
			line := c.unread[:searched+end]
			c.unread = c.unread[searched+end+1:]
			return bytes.TrimSuffix(line, []byte("\r")), nil
		}
		if searched = len(c.unread); c.isComplete {
			return nil, c.disconnected(errors.New("it ended the response"))
		}
		if err := c.fill(); err != nil {
			return nil, err
		}
	}
}

// readDocument returns the next line of JSON. It skips keep-alives, and those lines of a newer
// agent that isKnown rejects, whose fields may have any type.
func readDocument[T any](c *conn, isKnown func(*T) bool) (*T, error) {
	for {
		line, err := c.readLine()
		if err != nil {
			return nil, err
		}
		if len(line) == 0 {
			continue
		}
		document := new(T)
		err = json.Unmarshal(line, document)
		if known := isKnown(document); err != nil && (known || !json.Valid(line)) {
			return nil, unexpected(c.socket, err)
		} else if known {
			return document, nil
		}
	}
}

// fill appends more of the body to c.unread.
func (c *conn) fill() (err error) {
	if len(c.response.TransferEncoding) > 0 && c.response.Body != http.NoBody {
		err = c.readChunk()
	} else {
		// One spare byte lets a body of known length end in a single read.
		size := int64(4096)
		if length := c.response.ContentLength; length >= 0 {
			size = min(length+1, 64<<10)
		}
		part := make([]byte, size)
		var n int
		n, err = c.response.Body.Read(part)
		if c.unread = append(c.unread, part[:n]...); err == io.EOF {
			c.isComplete, err = true, nil
		}
	}
	if err != nil {
		return c.explain(err)
	}
	if len(c.unread) > maxResponse {
		return unexpected(c.socket, "it is too long")
	}
	return nil
}

// readChunk reads a chunk with its terminator. The agent counts a call as delivered only then.
func (c *conn) readChunk() error {
	line, err := c.reader.ReadSlice('\n')
	if err != nil {
		return err
	}
	size, err := strconv.ParseUint(string(bytes.TrimSpace(line)), 16, 28)
	if err != nil {
		return err
	}
	start := len(c.unread)
	body := append(c.unread, make([]byte, size+2)...)
	if _, err := io.ReadFull(c.reader, body[start:]); err != nil {
		return err
	}
	c.unread, c.isComplete = body[:len(body)-2], size == 0
	return nil
}

// explain converts an error of reading the response.
func (c *conn) explain(err error) error {
	switch {
	case c.ctx.Err() != nil:
		return contextError(c.ctx)
	case errors.Is(c.readErr, os.ErrDeadlineExceeded):
		return fmt.Errorf("%w at %s: check whether it is suspended or overloaded",
			ErrSilent, c.socket)
	case c.readErr != nil:
		return c.disconnected(c.readErr)
	}
	return unexpected(c.socket, err)
}

func (c *conn) disconnected(err error) error {
	return fmt.Errorf("%w at %s (%v): check that it is running", ErrDisconnected, c.socket, err)
}

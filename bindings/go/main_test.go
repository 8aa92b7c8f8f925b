package muster_test

import (
	"context"
	"errors"
	"io"
	"log"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"muster"
)

// timeout is how long anything may take before a test fails.
const timeout = 90 * time.Second

// TestMain starts the agent that the examples use.
func TestMain(m *testing.M) {
	if os.Getenv("MUSTER_BIN") == "" {
		log.Fatal("set MUSTER_BIN to the path of the muster command")
	}
	shared := newAgent("n1")
	defer shared.remove()
	os.Setenv("MUSTER_SOCKET", shared.socket)
	m.Run()
}

type agent struct {
	socket  string
	flags   []string
	process *exec.Cmd
}

func newAgent(name string, flags ...string) *agent {
	// The directories of package testing can be too long for a socket.
	directory := must(os.MkdirTemp("", "muster-go"))
	a := &agent{socket: filepath.Join(directory, "muster.sock")}
	a.flags = append(flags, "--cluster=test", "--preset=local", "--bind=127.0.0.1:0",
		"--exit-with-parent", "--restart-grace=100ms", "--name="+name, "--socket="+a.socket)
	a.start()
	return a
}

func (a *agent) start() {
	a.process = exec.Command(os.Getenv("MUSTER_BIN"), append([]string{"agent"}, a.flags...)...)
	// An agent or a test that is starved of CPU is not declared dead, and keeps its leases. A
	// test's flags override these variables.
	a.process.Env = []string{"MUSTER_STALL_TIMEOUT=5m", "MUSTER_OUTAGE_TOLERANCE=30s"}
	check(a.process.Start())
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	client := must(muster.DialWait(ctx, a.socket))
	defer client.Close()
	if !slices.Contains(a.flags, "--expect=2") {
		must(client.WaitCoordinator(ctx))
	}
}

func (a *agent) kill() {
	_ = a.process.Process.Signal(syscall.SIGKILL)
	_ = a.process.Wait()
}

func (a *agent) remove() {
	a.kill()
	check(os.RemoveAll(filepath.Dir(a.socket)))
}

// setUp starts an agent. At the end of the test, no goroutine or connection may be left.
func setUp(t *testing.T, flags ...string) (context.Context, *muster.Client, *agent) {
	a := newAgent("n1", flags...)
	t.Cleanup(a.remove)
	// A finalizer would close a leaked connection.
	percent, sockets := debug.SetGCPercent(-1), countSockets()
	t.Cleanup(func() {
		defer debug.SetGCPercent(percent)
		eventually(t, "all goroutines end", func() bool {
			stacks := make([]byte, 1<<20)
			return !strings.Contains(string(stacks[:runtime.Stack(stacks, true)]), "\nmuster.")
		})
		eventually(t, "all sockets are closed", func() bool { return countSockets() <= sockets })
	})
	ctx, client := connect(t, a.socket)
	return ctx, client, a
}

func connect(t *testing.T, socket string) (context.Context, *muster.Client) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	t.Cleanup(cancel)
	client := must(muster.Dial(ctx, socket))
	client.Logger = slog.New(slog.NewTextHandler(io.Discard, nil))
	t.Cleanup(func() { client.Close() })
	return ctx, client
}

func countSockets() (count int) {
	for _, path := range must(filepath.Glob("/proc/self/fd/*")) {
		if target, _ := os.Readlink(path); strings.HasPrefix(target, "socket:") {
			count++
		}
	}
	return count
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func errorOf[T any](_ T, err error) error { return err }

func equal[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func is(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got the error %v, want %v", err, want)
	}
}

func contains(t *testing.T, text, part string) {
	t.Helper()
	if !strings.Contains(text, part) {
		t.Fatalf("%q does not contain %q", text, part)
	}
}

func as[T error](t *testing.T, err error) (target T) {
	t.Helper()
	if !errors.As(err, &target) {
		t.Fatalf("got the error %v, want a %T", err, target)
	}
	return target
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for end := time.Now().Add(timeout); !holds(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func receive[T any](t *testing.T, channel <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-channel:
	case <-time.After(timeout):
		t.Fatal("timed out waiting for a channel")
	}
	return value
}

package muster_test

import (
	"context"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"muster"
)

func TestDialSearchesTheRuntimeDirectory(t *testing.T) {
	ctx, _, a := setUp(t)
	t.Setenv("MUSTER_SOCKET", "")
	t.Setenv("XDG_RUNTIME_DIR", filepath.Dir(a.socket))
	equal(t, must(muster.Dial(ctx, "")).Socket(), a.socket)
}

func TestAMissingAgentIsNamedAndAwaitedOnlyUntilTheContextEnds(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
	defer cancel()
	_, err := muster.DialWait(ctx, socket)
	is(t, err, muster.ErrNoAgent)
	is(t, err, fs.ErrNotExist)
	is(t, err, context.DeadlineExceeded)
	contains(t, err.Error(), socket)
}

func TestMembersAreFilteredByTagsThatNeedEscaping(t *testing.T) {
	ctx, client, _ := setUp(t)
	const key, value = "my role/é", "a b+c&d=%"
	options := &muster.MembersOptions{Tags: map[string]string{key: value}, Consistent: true}
	check(client.SetTag(ctx, key, value))
	equal(t, len(must(client.Members(ctx, options)).Members), 1)
	equal(t, must(client.Member(ctx, "n1")).Tags[key], value)
	equal(t, len(must(client.Members(ctx, &muster.MembersOptions{State: "dead"})).Members), 0)
	check(client.RemoveTag(ctx, key))
	equal(t, len(must(client.Members(ctx, options)).Members), 0)
}

func TestAMemberJoinsAndLeaves(t *testing.T) {
	ctx, client, _ := setUp(t)
	second := newAgent("n2", "--expect=2", "--non-voting")
	defer second.remove()
	_, other := connect(t, second.socket)
	types := []string{muster.EventMemberUp, muster.EventMemberLeft}
	events := must(client.Watch(ctx, &muster.WatchOptions{Types: types}))
	defer events.Close()

	check(other.Join(ctx, must(client.Status(ctx)).Addr))
	up := must(events.Next())
	equal(t, up.Type+" "+up.Member.Name, "member-up n2")
	equal(t, events.Cursor(), up.Cursor)
	contains(t, string(up.Raw), `"name":"n2"`)
	equal(t, must(other.WaitCoordinator(ctx)).Name, must(client.Coordinator(ctx)).Name)
	equal(t, fmt.Sprint(must(client.Ring(ctx)).Buddies), "[n2]")
	is(t, errorOf(client.Evidence(ctx, "n2")), muster.Code("no-evidence"))
	check(other.Leave(ctx))
	equal(t, must(events.Next()).Type, muster.EventMemberLeft)
	is(t, client.Remove(ctx, "n3"), muster.Code("no-such-member"))
}

func TestClosingAStreamWakesItsReader(t *testing.T) {
	ctx, client, _ := setUp(t)
	events := must(client.Watch(ctx, &muster.WatchOptions{Types: []string{muster.EventAppUp}}))
	go events.Close()
	for event, err := range events.All() {
		t.Fatalf("got %v and %v", event, err)
	}
	is(t, errorOf(events.Next()), context.Canceled)
}

func TestRawRequests(t *testing.T) {
	ctx, client, _ := setUp(t)
	must(client.Request(ctx, "PUT", "/v1/tags/role", "text/plain", []byte("db")))
	contains(t, string(must(client.Request(ctx, "GET", "/v1/members", "", nil)).Body), `"db"`)
	equal(t, len(must(client.Request(ctx, "HEAD", "/v1/status", "", nil)).Body), 0)
	contains(t, string(must(client.Request(ctx, "GET", "/v1/openapi.json", "", nil)).Body), "paths")
	problem := as[*muster.Problem](t, errorOf(client.Request(ctx, "GET", "/v1/x", "", nil)))
	equal(t, problem.Code(), "no-such-route")
	equal(t, problem.Status, http.StatusNotFound)
}

func TestBadInputIsInvalid(t *testing.T) {
	ctx, client, _ := setUp(t)
	backwards := &muster.LockOptions{ProgressTimeout: -1}
	past, noCopies := &muster.CallOptions{Deadline: -1e9}, &muster.WriteLedgerOptions{Copies: -1}
	badTopic := &muster.ShardOptions{Handlers: map[string]muster.Handler{"a\x00": echo}}
	for what, err := range map[string]error{
		"target":   errorOf(client.Request(ctx, "GET", "/v1/status HTTP/1.1\r\n", "", nil)),
		"type":     errorOf(client.Request(ctx, "GET", "/v1/status", "a\r\nb: c", nil)),
		"seeds":    client.Join(ctx),
		"event":    errorOf(client.Watch(ctx, &muster.WatchOptions{Types: []string{"x"}})),
		"service":  errorOf(client.Service(ctx, "", nil)),
		"port":     errorOf(client.Attach(ctx, "web", &muster.AttachOptions{Port: -1})),
		"@all":     errorOf(client.Call(ctx, "@all", "job", nil, nil)),
		"key":      errorOf(client.Call(ctx, "n1", "job", nil, &muster.CallOptions{Key: "k"})),
		"deadline": errorOf(client.Call(ctx, "n1", "job", nil, past)),
		"handler":  errorOf(client.OpenInbox(ctx, "job", nil, nil)),
		"copies":   errorOf(client.WriteLedger(ctx, "a", nil, noCopies)),
		"lock":     errorOf(client.Lock(ctx, "a\n", nil)),
		"progress": errorOf(client.Lock(ctx, "a", backwards)),
		"count":    client.RunShards(ctx, "jobs", 0, idle, nil),
		"work":     client.RunShards(ctx, "jobs", 1, nil, nil),
		"topic":    client.RunShards(ctx, "jobs", 1, idle, badTopic),
	} {
		t.Run(what, func(t *testing.T) { is(t, err, muster.ErrInvalid) })
	}
}

func TestIdleConnectionsAreReusedAndOutliveNoAgent(t *testing.T) {
	ctx, client, a := setUp(t)
	sockets := countSockets()
	for range 3 {
		must(client.Status(ctx))
		is(t, errorOf(client.Call(ctx, "n1", "job", nil, nil)), muster.ErrNotDone)
		equal(t, countSockets(), sockets+1)
	}
	a.kill()
	a.start()
	is(t, errorOf(client.Call(ctx, "n1", "job", nil, nil)), muster.ErrNotDone)
}

func TestAModuleOutsideTheCheckoutRunsAnExample(t *testing.T) {
	directory := t.TempDir()
	source := must(os.ReadFile("examples/call/main.go"))
	check(os.WriteFile(filepath.Join(directory, "main.go"), source, 0o644))
	var output []byte
	for _, arguments := range [][]string{
		{"mod", "init", "outside"},
		{"mod", "edit", "-require=muster@v0.0.0", "-replace=muster=" + must(os.Getwd())},
		{"run", ".", "@all", "kill", "4711"},
	} {
		command := exec.Command("go", arguments...)
		command.Dir, command.Env = directory, append(os.Environ(), "CGO_ENABLED=0", "GOPROXY=off")
		var err error
		if output, err = command.CombinedOutput(); err != nil {
			t.Fatalf("go %v: %v\n%s", arguments, err, output)
		}
	}
	equal(t, string(output), "n1 not-done no-consumer\n")
}

func TestAnEmptyNameIsInvalid(t *testing.T) {
	ctx, client, _ := setUp(t)
	for what, err := range map[string]error{
		"member": errorOf(client.Member(ctx, "")),
		"lock":   errorOf(client.Lock(ctx, "", nil)),
		"topic":  errorOf(client.Call(ctx, "n1", "", nil, nil)),
		"group":  client.RunShards(ctx, "", 1, idle, nil),
	} {
		t.Run(what, func(t *testing.T) {
			is(t, err, muster.ErrInvalid)
			contains(t, err.Error(), "is empty")
		})
	}
}

func TestEventsAreDisconnectedWhileTheAgentIsGone(t *testing.T) {
	ctx, client, agent := setUp(t)
	events := must(client.Watch(ctx, nil))
	equal(t, events.Connected(), true)
	go func() {
		for range events.All() {
		}
	}()
	agent.kill()
	eventually(t, "the loss of the connection", func() bool { return !events.Connected() })
	agent.start()
	eventually(t, "a new connection", events.Connected)
	check(events.Close())
	equal(t, events.Connected(), false)
}

package muster_test

import (
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"muster"
)

func TestAnEndpointIsCheckedFilteredAndDrained(t *testing.T) {
	ctx, client, _ := setUp(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/up" || r.Header.Get("X-Probe") != "1" {
			w.WriteHeader(http.StatusNotFound)
		}
	}))
	defer server.Close()
	app := must(client.Attach(ctx, "web-1", &muster.AttachOptions{
		Port: server.Listener.Addr().(*net.TCPAddr).Port, Service: "web", Tags: []string{"v2"},
		Meta: map[string]string{"version": "2"},
		Check: muster.Check{
			HTTP: "/up", Headers: map[string]string{"X-Probe": "1"},
			Interval: 100 * time.Millisecond,
		},
	}))
	defer app.Close()
	follow := &muster.ServiceOptions{Tags: []string{"v2"}, Wait: timeout}
	await := func(count int) []muster.Endpoint {
		for {
			web := must(client.Service(ctx, "web", follow))
			if follow.Since = web.Cursor; len(web.Endpoints) == count {
				return web.Endpoints
			}
		}
	}
	equal(t, await(1)[0].Meta["version"], "2")
	other := &muster.ServiceOptions{Tags: []string{"v2", "tls"}, Wait: timeout}
	equal(t, len(must(client.Service(ctx, "web", other)).Endpoints), 0)
	check(app.Drain(ctx))
	await(0)
	all := must(client.Services(ctx, &muster.ServiceOptions{All: true}))
	contains(t, all.Services[0].Endpoints[0].Reason, "drain")
	check(app.Undrain(ctx))
	await(1)
	check(client.Drain(ctx, ""))
	await(0)
	check(client.Undrain(ctx, ""))
	await(1)
}

func TestAnAppKeepsItsHealthOverARestartAndMayAttachAgain(t *testing.T) {
	ctx, client, a := setUp(t)
	app := must(client.Attach(ctx, "web", nil))
	defer app.Close()
	check(app.SetHealth(ctx, "warning", "queue long"))
	note := func() string { return must(client.Member(ctx, "n1")).Apps["web"].Note }
	eventually(t, "the health is published", func() bool { return note() == "queue long" })
	a.kill()
	eventually(t, "the app notices", func() bool { return app.Attachment() == 0 })
	is(t, app.Drain(ctx), muster.ErrDetached)
	a.start()
	eventually(t, "the health is restored", func() bool { return note() == "queue long" })

	again := must(client.Attach(ctx, "web", nil))
	defer again.Close()
	receive(t, app.Done())
	is(t, app.Err(), muster.ErrDetached)
	check(app.Close())
	equal(t, again.Err(), nil)
	is(t, errorOf(client.Attach(ctx, "web", nil)), muster.ErrAppAttached)
}

func TestABinaryLedgerIsReadBack(t *testing.T) {
	ctx, client, _ := setUp(t)
	written := must(client.WriteLedger(ctx, "jobs", []byte{0xff, 0}, nil))
	ledger := must(client.Ledger(ctx, muster.LedgerID{Member: "n1", Name: "jobs"}))
	equal(t, string(ledger.Body), "\xff\x00")
	equal(t, ledger.Instance, written.Instance)
	equal(t, ledger.Version, written.Version)
	earlier := &muster.WriteLedgerOptions{Instance: written.Instance - 1}
	is(t, errorOf(client.WriteLedger(ctx, "jobs", []byte("x"), earlier)), muster.ErrLedgerClosed)
}

func TestAWrappedCommandCannotWriteWhileItsAppIsNotAttached(t *testing.T) {
	ctx, client, a := setUp(t)
	t.Setenv("MUSTER_APP", "my app")
	t.Setenv("MUSTER_SOCKET", a.socket)
	body := []byte("x")
	is(t, errorOf(client.WriteLedger(ctx, "my app", body, nil)), muster.ErrLedgerClosed)
	is(t, errorOf(client.Request(ctx, "PUT", "/v1/ledgers/my%20app?copies=1", "", body)),
		muster.ErrLedgerClosed)
	must(client.WriteLedger(ctx, "other", body, nil))
}

func TestAWrappedCommandCannotWriteTheLedgerOfALaterApp(t *testing.T) {
	ctx, client, a := setUp(t)
	// With another spelling of the path, the app counts as that of another process.
	other := must(muster.Dial(ctx, "/"+a.socket))
	defer other.Close()
	defer must(other.Attach(ctx, "web", nil)).Close()
	t.Setenv("MUSTER_APP", "web")
	t.Setenv("MUSTER_SOCKET", a.socket)
	must(client.WriteLedger(ctx, "web", []byte("x"), nil))
	t.Setenv("MUSTER_APP_ID", "1.1")
	is(t, errorOf(client.WriteLedger(ctx, "web", []byte("x"), nil)), muster.ErrLedgerClosed)
	t.Setenv("MUSTER_APP", "other")
	t.Setenv("MUSTER_LOCK_APP", "web")
	t.Setenv("MUSTER_LOCK_APP_ID", "lock.1")
	is(t, errorOf(client.WriteLedger(ctx, "web", []byte("x"), nil)), muster.ErrLedgerClosed)
}

func TestAChildWritesOnlyTheLedgerOfItsAttachment(t *testing.T) {
	ctx, child, a := setUp(t)
	// With another spelling of the path, the app counts as that of another process.
	parent := must(muster.Dial(ctx, "/"+a.socket))
	defer parent.Close()
	app := must(parent.Attach(ctx, "web", nil))
	for _, variable := range app.Environ() {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, strings.TrimPrefix(value, "/"))
	}
	must(child.WriteLedger(ctx, "web", []byte("x"), nil))
	app.Close()
	defer must(parent.Attach(ctx, "web", nil)).Close()
	is(t, errorOf(child.WriteLedger(ctx, "web", []byte("x"), nil)), muster.ErrLedgerClosed)
}

package muster_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"muster"
)

func echo(_ context.Context, call *muster.Call) (muster.Answer, error) {
	return muster.Answer{Body: call.Body}, nil
}

func TestBinaryAndEmptyBodiesArriveUnchanged(t *testing.T) {
	ctx, client, _ := setUp(t)
	defer must(client.OpenInbox(ctx, "a/b c", echo, nil)).Close()
	for _, body := range [][]byte{
		{0xff, 0, '\n'}, nil, bytes.Repeat([]byte{0x80}, 64<<10), make([]byte, 64<<10),
	} {
		equal(t, string(must(client.Call(ctx, "n1", "a/b c", body, nil)).Body), string(body))
	}
	_, err := client.Call(ctx, "n1", "a/b c", make([]byte, 1<<20), nil)
	is(t, err, muster.Code("body-too-large"))
	equal(t, errors.Is(err, muster.ErrOutcomeUnknown), false)
}

func TestAFailingHandlerLeavesTheInboxUsable(t *testing.T) {
	ctx, client, _ := setUp(t)
	handler := func(_ context.Context, call *muster.Call) (muster.Answer, error) {
		switch string(call.Body) {
		case "panic":
			panic("bug")
		case "abandon":
			return muster.Answer{}, muster.ErrAbandon
		case "large":
			return muster.Answer{Body: make([]byte, 64<<10+1)}, nil
		}
		return muster.Answer{}, errors.New("no database")
	}
	options := &muster.InboxOptions{MaxConcurrent: 1}
	defer must(client.OpenInbox(ctx, "job", handler, options)).Close()
	for _, body := range []string{"panic", "abandon"} {
		_, err := client.Call(ctx, "n1", "job", []byte(body), nil)
		is(t, err, muster.ErrOutcomeUnknown)
		equal(t, as[*muster.CallError](t, err).Reason, "consumer-gone")
	}
	for body, text := range map[string]string{"large": "limit is 65536", "error": "no database"} {
		result := must(client.Call(ctx, "n1", "job", []byte(body), nil))
		equal(t, result.Status, 1)
		contains(t, string(result.Body), text)
	}
}

// blocking reports each call, and answers it when the inbox is closed.
func blocking(begun chan<- struct{}) muster.Handler {
	return func(ctx context.Context, _ *muster.Call) (muster.Answer, error) {
		begun <- struct{}{}
		<-ctx.Done()
		return muster.Answer{Status: 7}, nil
	}
}

func TestCallsRunConcurrentlyUpToTheLimitAndAreAnsweredOnClose(t *testing.T) {
	ctx, client, _ := setUp(t)
	begun, results := make(chan struct{}, 4), make(chan *muster.Result)
	options := &muster.InboxOptions{MaxConcurrent: 3}
	inbox := must(client.OpenInbox(ctx, "job", blocking(begun), options))
	for range 3 {
		go func() { results <- must(client.Call(ctx, "n1", "job", nil, nil)) }()
		receive(t, begun)
	}
	// The agent reports the outcome before the context ends, so it is exact.
	short, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	_, err := client.Call(short, "n1", "job", nil, nil)
	equal(t, as[*muster.CallError](t, err).Reason, "expired")
	check(inbox.Close())
	for range 3 {
		equal(t, receive(t, results).Status, 7)
	}
}

func TestACancelledCallIsUnknownOnlyIfItWasSent(t *testing.T) {
	ctx, client, _ := setUp(t)
	begun := make(chan struct{})
	defer must(client.OpenInbox(ctx, "job", blocking(begun), nil)).Close()
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		<-begun
		cancel()
	}()
	_, err := client.Call(ctx, "n1", "job", nil, nil)
	is(t, err, muster.ErrOutcomeUnknown)
	is(t, err, context.Canceled)
	equal(t, errorOf(client.Call(ctx, "n1", "job", nil, nil)), context.Canceled)
}

func TestKeysRedeliveryAndCallsWithoutAReply(t *testing.T) {
	ctx, client, _ := setUp(t)
	var runs atomic.Int32
	count := func(context.Context, *muster.Call) (muster.Answer, error) {
		if runs.Add(1) == 1 {
			return muster.Answer{}, muster.ErrAbandon
		}
		return muster.Answer{Body: fmt.Append(nil, runs.Load())}, nil
	}
	defer must(client.OpenInbox(ctx, "job", count, nil)).Close()
	instance := must(client.Status(ctx)).Instance
	options := &muster.CallOptions{Instance: instance, Key: "k", Redeliver: true}
	for range 2 {
		equal(t, string(must(client.Call(ctx, "n1", "job", nil, options)).Body), "2")
	}
	var results []string
	options = &muster.CallOptions{NoReply: true}
	for result, err := range client.CallAll(ctx, "@all", "job", nil, options) {
		check(err)
		results = append(results, fmt.Sprint(result.Member, " ", result.Outcome))
	}
	equal(t, fmt.Sprint(results), "[n1 told]")
}

func TestServeEndsWithItsContext(t *testing.T) {
	ctx, client, _ := setUp(t)
	serving, cancel := context.WithCancel(ctx)
	defer cancel()
	ended := make(chan error)
	go func() { ended <- client.Serve(serving, "job", echo, nil) }()
	eventually(t, "it answers", func() bool {
		return errorOf(client.Call(ctx, "n1", "job", nil, nil)) == nil
	})
	cancel()
	equal(t, receive(t, ended), nil)
}

func TestAHandlerThatExitsItsGoroutineAbandonsTheCall(t *testing.T) {
	ctx, client, _ := setUp(t)
	exit := func(_ context.Context, call *muster.Call) (muster.Answer, error) {
		if len(call.Body) > 0 {
			runtime.Goexit() // As t.Fatal does.
		}
		return muster.Answer{}, nil
	}
	inbox := must(client.OpenInbox(ctx, "job", exit, &muster.InboxOptions{MaxConcurrent: 1}))
	err := errorOf(client.Call(ctx, "n1", "job", []byte("exit"), nil))
	equal(t, as[*muster.CallError](t, err).Reason, "consumer-gone")
	must(client.Call(ctx, "n1", "job", nil, nil))
	check(inbox.Close())
}

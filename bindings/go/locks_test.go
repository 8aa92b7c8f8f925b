package muster_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"muster"
)

func TestALockOutlivesTheContextOfItsWaitAndPublishesAValue(t *testing.T) {
	ctx, client, _ := setUp(t)
	wait, cancel := context.WithCancel(ctx)
	lock := must(client.Lock(wait, "a/b", &muster.LockOptions{Value: "x y", App: "db"}))
	cancel()
	first := lock.Expiry()
	eventually(t, "it is renewed", func() bool { return lock.Expiry().Sub(first) > time.Second/20 })
	equal(t, lock.Err(), nil)
	info := must(client.Locks(ctx))[0]
	equal(t, [3]string{info.Name, info.Value, info.Holder.App}, [3]string{lock.Name(), "x y", "db"})
	check(client.PublishLock(ctx, "a/b", lock.Token(), "z"))
	equal(t, must(client.LockInfo(ctx, "a/b")).Value, "z")
	is(t, client.PublishLock(ctx, "a/b", lock.Token()-1, ""), muster.ErrStaleToken)

	derived, stop := context.WithCancel(lock.Context())
	defer stop()
	check(lock.Close())
	check(lock.Close())
	equal(t, as[*muster.LostError](t, context.Cause(derived)).Reason, "freed")
}

func TestACancelledWaitReturnsTheCause(t *testing.T) {
	ctx, client, _ := setUp(t)
	defer must(client.Lock(ctx, "db", nil)).Close()
	wait, cancel := context.WithCancelCause(ctx)
	ended := make(chan error)
	go func() { ended <- errorOf(client.Lock(wait, "db", nil)) }()
	eventually(t, "it waits", func() bool { return must(client.LockInfo(ctx, "db")).Waiting == 1 })
	cause := muster.Code("shutdown")
	cancel(cause)
	err := receive(t, ended)
	is(t, err, context.Canceled)
	is(t, err, cause)
}

func TestAStallIsReportedBeforeTheRelease(t *testing.T) {
	ctx, client, _ := setUp(t)
	lock := must(client.Lock(ctx, "db", &muster.LockOptions{ProgressTimeout: time.Millisecond}))
	receive(t, lock.Context().Done())
	check(lock.Close())
	equal(t, as[*muster.LostError](t, lock.Err()).Reason, "stalled")
	defer must(client.Lock(ctx, "db", nil)).Close()
	equal(t, must(client.LockInfo(ctx, "db")).Past[0].Reason, "stalled")
}

func TestAnErrorIsRecordedAsAFailure(t *testing.T) {
	ctx, client, _ := setUp(t)
	lock, err := must(client.Lock(ctx, "db", nil)), errors.New("no database")
	check(lock.Fail(nil))
	equal(t, lock.Fail(err), err)
	check(lock.Close())
	defer must(client.Lock(ctx, "db", nil)).Close()
	equal(t, must(client.LockInfo(ctx, "db")).Failures[0].Detail, "no database")
}

func TestACallToAFreeLockIsBothAProblemAndNotDone(t *testing.T) {
	ctx, client, _ := setUp(t)
	err := errorOf(client.Call(ctx, "@lock.db", "kill", nil, nil))
	is(t, err, muster.ErrNotDone)
	equal(t, as[*muster.Problem](t, err).Code(), "lock-free")
}

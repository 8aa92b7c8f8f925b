package muster_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"testing"
	"time"

	"muster"
)

func idle(ctx context.Context, _ *muster.Shard) error {
	<-ctx.Done()
	return nil
}

func TestAKeyReachesItsShardInTheLargestGroup(t *testing.T) {
	ctx, client, _ := setUp(t)
	const count, key = 4096, "customer 7"
	number := func(_ context.Context, call *muster.Call) (muster.Answer, error) {
		return muster.Answer{Body: fmt.Append(nil, call.Shard.Group(), call.Shard.Number())}, nil
	}
	worker := must(client.JoinShards(ctx, "jobs", count, idle, &muster.ShardOptions{
		Worker: "w1", Grace: time.Minute, Handlers: map[string]muster.Handler{"number": number},
	}))
	eventually(t, "it owns all shards", func() bool { return len(worker.Shards()) == count })
	shard := worker.Shards()[muster.ShardOf(key, count)]
	options := &muster.CallOptions{ShardKey: key}
	result := must(client.Call(ctx, "@shard.jobs", "number", nil, options))
	equal(t, string(result.Body), fmt.Sprint("jobs", shard.Number()))
	equal(t, must(client.ShardInfoByKey(ctx, "jobs", key)).Shard, shard.Number())
	equal(t, must(client.ShardInfo(ctx, "jobs", shard.Number())).Token, shard.Token())
	equal(t, must(client.ShardTable(ctx, "jobs")).Workers[0].Name, worker.Name())

	check(worker.Close())
	equal(t, as[*muster.LostError](t, shard.Err()).Reason, "leaving")
	eventually(t, "the shards are reserved", func() bool {
		return must(client.ShardGroups(ctx))[0].Reserved == count
	})
}

func TestFailedWorkIsReportedAndRestartedWithBackoff(t *testing.T) {
	for detail, fail := range map[string]func() error{
		"no database": func() error { return errors.New("no database") },
		"panic: bug":  func() error { panic("bug") },
	} {
		t.Run(detail, func(t *testing.T) {
			ctx, client, _ := setUp(t)
			starts, proceed := make(chan time.Time, 100), make(chan bool)
			work := func(context.Context, *muster.Shard) error {
				starts <- time.Now()
				<-proceed
				return fail()
			}
			worker := must(client.JoinShards(ctx, "jobs", 1, work, nil))
			defer worker.Close()
			defer close(proceed)
			receive(t, starts)
			for _, want := range []time.Duration{100 * time.Millisecond, 200 * time.Millisecond} {
				failed := time.Now()
				proceed <- true
				started := receive(t, starts)
				delay, due := muster.NextRun(worker, 0)
				equal(t, delay, want)
				if due.Before(failed.Add(delay)) || started.Before(due) {
					t.Fatalf("the work failed at %v, was due at %v and ran at %v", failed, due, started)
				}
			}
			equal(t, must(client.ShardTable(ctx, "jobs")).Failing[0].Detail, detail)
		})
	}
}

func TestAShardIsNotReleasedWhileAHandlerRuns(t *testing.T) {
	ctx, client, _ := setUp(t)
	begun, finish, returned := make(chan bool), make(chan bool), make(chan bool)
	slow := func(context.Context, *muster.Call) (muster.Answer, error) {
		close(begun)
		<-finish
		return muster.Answer{Status: 7}, nil
	}
	work := func(ctx context.Context, shard *muster.Shard) error {
		defer close(returned)
		return idle(ctx, shard)
	}
	options := &muster.ShardOptions{Handlers: map[string]muster.Handler{"slow": slow}}
	worker := must(client.JoinShards(ctx, "jobs", 1, work, options))
	results := make(chan *muster.Result)
	go func() { results <- must(client.Call(ctx, "@shard.jobs.0", "slow", nil, nil)) }()
	receive(t, begun)
	worker.Leave()
	receive(t, returned)
	// A release would have arrived by the time that another group is complete.
	other := must(client.JoinShards(ctx, "other", 1, idle, nil))
	eventually(t, "it owns its shard", func() bool { return len(other.Shards()) == 1 })
	check(other.Close())
	equal(t, must(client.ShardInfo(ctx, "jobs", 0)).Worker, worker.Name())
	close(finish)
	equal(t, receive(t, results).Status, 7)
	check(worker.Close())
}

func TestAWorkerJoinsAgainWithoutWorkThatHangs(t *testing.T) {
	// The shard is granted again only when the first lease has expired.
	ctx, client, _ := setUp(t, "--outage-tolerance=2s")
	starts, finish := make(chan *muster.Shard, 10), make(chan bool)
	work := func(_ context.Context, s *muster.Shard) error {
		starts <- s
		<-finish
		return nil
	}
	options := &muster.ShardOptions{ReleaseTimeout: 100 * time.Millisecond}
	worker := must(client.JoinShards(ctx, "jobs", 1, work, options))
	defer worker.Close()
	defer close(finish)
	first, name := receive(t, starts), worker.Name()
	check(client.Drain(ctx, ""))
	eventually(t, "it has joined again", func() bool { return worker.Name() != name })
	check(client.Undrain(ctx, ""))
	equal(t, receive(t, starts).Token() > first.Token(), true)
	equal(t, as[*muster.LostError](t, first.Err()).Reason, "revoked")
}

func TestACallFollowsAShardWhoseWorkIsStopping(t *testing.T) {
	ctx, client, _ := setUp(t)
	stopping, flushed := make(chan int, 2), make(chan bool)
	work := func(ctx context.Context, shard *muster.Shard) error {
		<-ctx.Done()
		stopping <- shard.Number()
		<-flushed
		return nil
	}
	join := func(work muster.Work, status uint8) *muster.Worker {
		query := func(ctx context.Context, _ *muster.Call) (muster.Answer, error) {
			return muster.Answer{Status: status}, ctx.Err()
		}
		options := &muster.ShardOptions{Handlers: map[string]muster.Handler{"query": query}}
		return must(client.JoinShards(ctx, "jobs", 2, work, options))
	}
	call := func(shard int) uint8 {
		return must(client.Call(ctx, fmt.Sprint("@shard.jobs.", shard), "query", nil, nil)).Status
	}
	first := join(work, 10)
	defer first.Close()
	eventually(t, "it owns both shards", func() bool { return len(first.Shards()) == 2 })
	defer join(idle, 20).Close()
	defer close(flushed)
	moving, status := receive(t, stopping), make(chan uint8, 1)
	go func() { status <- call(moving) }()
	// The other shard is served in the meantime.
	for range 20 {
		equal(t, call(1-moving), 10)
	}
	flushed <- true
	equal(t, receive(t, status), 20)
}

func TestBusyShardsOnOneCPUKeepTheirLease(t *testing.T) {
	ctx, client, _ := setUp(t, "--outage-tolerance=2s")
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const count = 512
	var end time.Time
	start := make(chan bool)
	work := func(ctx context.Context, shard *muster.Shard) error {
		for <-start; ctx.Err() == nil && time.Now().Before(end); {
		}
		return idle(ctx, shard)
	}
	worker := must(client.JoinShards(ctx, "jobs", count, work, nil))
	defer worker.Close()
	eventually(t, "it owns all shards", func() bool { return len(worker.Shards()) == count })
	shard := worker.Shards()[0]
	end = time.Now().Add(5 * time.Second)
	close(start)
	eventually(t, "the work has outlasted a lease", func() bool { return time.Now().After(end) })
	is(t, shard.Err(), nil)
}

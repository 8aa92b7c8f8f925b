package muster_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"muster"
)

func ExampleClient_Watch() {
	ctx := context.Background()
	client, err := muster.Dial(ctx, "")
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	events, err := client.Watch(ctx, &muster.WatchOptions{Types: []string{"member-updated"}})
	if err != nil {
		log.Fatal(err)
	}
	defer events.Close()
	if err := client.SetTag(ctx, "role", "worker"); err != nil {
		log.Fatal(err)
	}
	event, err := events.Next()
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(event.Type, event.Member.Name, event.Member.Tags)
	// Output: member-updated n1 map[role:worker]
}

func ExampleClient_Lock() {
	ctx := context.Background()
	client, err := muster.Dial(ctx, "")
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	lock, err := client.Lock(ctx, "scheduler", nil)
	if err != nil {
		log.Fatal(err)
	}
	defer lock.Close()
	go client.RevokeLock(ctx, "scheduler", lock.Token()) // As an operator might.

	<-lock.Context().Done() // Work here, and pass lock.Token() with each write.
	var lost *muster.LostError
	if errors.As(context.Cause(lock.Context()), &lost) {
		fmt.Println(lost.Reason)
	}
	// Output: taken-away
}

func ExampleClient_RunShards() {
	ctx, leave := context.WithCancel(context.Background())
	defer leave()
	client, err := muster.Dial(ctx, "")
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	err = client.RunShards(ctx, "orders", 1, func(ctx context.Context, shard *muster.Shard) error {
		fmt.Println("working on shard", shard.Number())
		leave() // As on SIGTERM.
		<-ctx.Done()
		return nil
	}, nil)
	fmt.Println("left with", err)
	// Output:
	// working on shard 0
	// left with <nil>
}

func ExampleClient_Call() {
	ctx := context.Background()
	client, err := muster.Dial(ctx, "")
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	stop := func(_ context.Context, call *muster.Call) (muster.Answer, error) {
		return muster.Answer{Body: fmt.Appendf(nil, "stopped %s", call.Body)}, nil
	}
	inbox, err := client.OpenInbox(ctx, "stop", stop, nil)
	if err != nil {
		log.Fatal(err)
	}
	defer inbox.Close()

	for _, topic := range []string{"stop", "pause"} {
		switch result, err := client.Call(ctx, "n1", topic, []byte("4711"), nil); {
		case errors.Is(err, muster.ErrNotDone):
			fmt.Println(err)
		case err != nil:
			log.Fatal(err)
		default:
			fmt.Println(string(result.Body))
		}
	}
	// Output:
	// stopped 4711
	// n1 did not execute "pause" (no-consumer): it is safe to retry
}

func ExampleClient_Attach() {
	ctx := context.Background()
	client, err := muster.Dial(ctx, "")
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	options := &muster.AttachOptions{Port: 8080, Check: muster.Check{None: true}}
	app, err := client.Attach(ctx, "web", options)
	if err != nil {
		log.Fatal(err)
	}
	defer app.Close()

	web, err := client.Service(ctx, "web", &muster.ServiceOptions{Wait: 10 * time.Second})
	if err != nil {
		log.Fatal(err)
	}
	for _, endpoint := range web.Endpoints {
		fmt.Println(endpoint.Address, endpoint.Port)
	}
	// Output: 127.0.0.1 8080
}

func ExampleShardOf() {
	fmt.Println(muster.ShardOf("123456789", 1000))
	// Output: 262
}

func ExampleClient_LiveMembers() {
	ctx := context.Background()
	client, err := muster.Dial(ctx, "")
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	list, err := client.LiveMembers(ctx)
	if err != nil {
		log.Fatal(err)
	}
	defer list.Close()
	for members := range list.Updates(ctx) { // Or call list.Current() at any time.
		if len(members) > 0 {
			fmt.Println(members[0].Name)
			break
		}
	}
	// Output: n1
}

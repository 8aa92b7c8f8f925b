// Shard joins a shard group, and prints when the work on a shard starts and stops. Press Ctrl-C to
// leave.
//
// Usage: shard GROUP COUNT [SOCKET]
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strconv"

	"muster"
)

func main() {
	log.SetFlags(0)
	flag.Parse()
	count, err := strconv.Atoi(flag.Arg(1))
	if err != nil {
		log.Fatal("usage: shard GROUP COUNT [SOCKET]")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	client, err := muster.Dial(ctx, flag.Arg(2))
	if err != nil {
		log.Fatal("shard: ", err)
	}
	options := &muster.ShardOptions{Handlers: map[string]muster.Handler{"token": token}}
	if err := client.RunShards(ctx, flag.Arg(0), count, work, options); err != nil {
		log.Fatal("shard: ", err)
	}
}

func work(ctx context.Context, shard *muster.Shard) error {
	fmt.Println("shard", shard.Number(), "started with token", shard.Token())
	<-ctx.Done() // Process the shard here, and pass the token with each write.
	fmt.Println("shard", shard.Number(), "stopped")
	return nil
}

func token(_ context.Context, call *muster.Call) (muster.Answer, error) {
	return muster.Answer{Body: fmt.Append(nil, call.Shard.Token())}, nil
}

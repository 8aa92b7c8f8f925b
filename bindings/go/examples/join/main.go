// Join makes the agent join a cluster.
//
// Usage: join HOST:PORT [SOCKET]
package main

import (
	"context"
	"flag"
	"log"

	"muster"
)

func main() {
	log.SetFlags(0)
	flag.Parse()
	if flag.NArg() < 1 {
		log.Fatal("usage: join HOST:PORT [SOCKET]")
	}
	ctx := context.Background()
	client, err := muster.Dial(ctx, flag.Arg(1))
	if err != nil {
		log.Fatal("join: ", err)
	}
	if err := client.Join(ctx, flag.Arg(0)); err != nil {
		log.Fatal("join: ", err)
	}
}

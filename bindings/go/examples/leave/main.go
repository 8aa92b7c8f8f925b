// Leave makes the agent leave the cluster and stop.
//
// Usage: leave [SOCKET]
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
	ctx := context.Background()
	client, err := muster.Dial(ctx, flag.Arg(0))
	if err != nil {
		log.Fatal("leave: ", err)
	}
	if err := client.Leave(ctx); err != nil {
		log.Fatal("leave: ", err)
	}
}

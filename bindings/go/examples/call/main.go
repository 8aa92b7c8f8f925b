// Call calls members, and prints the outcomes.
//
// Usage: call TARGET TOPIC BODY [SOCKET]
package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"log"
	"time"

	"muster"
)

func main() {
	log.SetFlags(0)
	flag.Parse()
	if flag.NArg() < 3 {
		log.Fatal("usage: call TARGET TOPIC BODY [SOCKET]")
	}
	ctx := context.Background()
	client, err := muster.Dial(ctx, flag.Arg(3))
	if err != nil {
		log.Fatal("call: ", err)
	}
	target, topic, body := flag.Arg(0), flag.Arg(1), []byte(flag.Arg(2))
	options := &muster.CallOptions{Deadline: 5 * time.Second}
	for result, err := range client.CallAll(ctx, target, topic, body, options) {
		if err != nil {
			log.Fatal("call: ", err)
		}
		fmt.Println(result.Member, result.Outcome, cmp.Or(result.Reason, string(result.Body)))
	}
}

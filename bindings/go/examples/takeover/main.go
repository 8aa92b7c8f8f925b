// Takeover prints the orphaned ledgers of dead members, and then deletes them.
//
// Usage: takeover [SOCKET]
package main

import (
	"context"
	"flag"
	"fmt"
	"log"

	"muster"
)

func main() {
	log.SetFlags(0)
	flag.Parse()
	ctx := context.Background()
	client, err := muster.Dial(ctx, flag.Arg(0))
	if err != nil {
		log.Fatal("takeover: ", err)
	}
	list, err := client.LeftLedgers(ctx)
	if err != nil {
		log.Fatal("takeover: ", err)
	}
	for _, left := range list.Ledgers {
		if left.Copies == 0 {
			continue // The ledger is lost.
		}
		ledger, err := client.Ledger(ctx, left.ID())
		if err != nil {
			log.Fatal("takeover: ", err)
		}
		fmt.Printf("%s %s: %s\n", left.Member, left.Name, ledger.Body)
		if err := client.DropLedger(ctx, left.ID()); err != nil {
			log.Fatal("takeover: ", err)
		}
	}
}

// Watch prints the members, and then each event.
//
// Usage: watch [SOCKET]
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
		log.Fatal("watch: ", err)
	}
	list, err := client.Members(ctx, nil)
	if err != nil {
		log.Fatal("watch: ", err)
	}
	for _, member := range list.Members {
		fmt.Println(member.Name, "is", member.State)
	}
	// The stream starts with the first event after the list.
	events, err := client.Watch(ctx, &muster.WatchOptions{Since: list.Cursor})
	if err != nil {
		log.Fatal("watch: ", err)
	}
	for event, err := range events.All() {
		if err != nil {
			log.Fatal("watch: ", err)
		}
		if event.Member != nil {
			fmt.Println(event.Type, event.Member.Name)
		} else {
			fmt.Println(event.Type, "(full member list)")
		}
	}
}

// Lock acquires a lock, prints its fencing token, and holds it until it is lost.
//
// Usage: lock NAME [SOCKET]
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"

	"muster"
)

func main() {
	log.SetFlags(0)
	flag.Parse()
	if flag.NArg() < 1 {
		log.Fatal("usage: lock NAME [SOCKET]")
	}
	ctx := context.Background()
	client, err := muster.Dial(ctx, flag.Arg(1))
	if err != nil {
		log.Fatal("lock: ", err)
	}
	lock, err := client.Lock(ctx, flag.Arg(0), nil) // Blocks until the lock is acquired.
	if err != nil {
		log.Fatal("lock: ", err)
	}
	defer lock.Close()
	fmt.Println("held with token", lock.Token())
	<-lock.Context().Done()
	var lost *muster.LostError
	if errors.As(lock.Err(), &lost) {
		fmt.Println("lost:", lost.Reason)
	}
}

// The Go caller and consumer of examples/calls.rs.
//
//	bench muster answer SOCKET         answers calls until it is killed
//	bench muster call SOCKET TIMES     prints the time of each call, in nanoseconds
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	"muster"
)

const (
	usage = "usage: bench muster answer SOCKET, or bench muster call SOCKET TIMES"
	topic = "bench"
	// readyTimeout is how long the consumer may take to become ready.
	readyTimeout = 30 * time.Second
)

func main() {
	if len(os.Args) < 4 || os.Args[1] != "muster" {
		log.Fatal(usage)
	}
	ctx := context.Background()
	client, err := muster.Dial(ctx, os.Args[3])
	if err != nil {
		log.Fatal(err)
	}
	switch times, invalid := strconv.Atoi(os.Args[len(os.Args)-1]); {
	case os.Args[2] == "answer":
		err = client.Serve(ctx, topic, answer, nil)
	case os.Args[2] == "call" && invalid == nil:
		err = measure(times, func() error {
			_, err := client.Call(ctx, "n1", topic, []byte("4711"), nil)
			return err
		})
	default:
		log.Fatal(usage)
	}
	if err != nil {
		log.Fatal(err)
	}
}

func answer(context.Context, *muster.Call) (muster.Answer, error) {
	return muster.Answer{Body: []byte("done")}, nil
}

// measure waits until a call succeeds, and then times further ones.
func measure(times int, call func() error) error {
	end := time.Now().Add(readyTimeout)
	for err := call(); err != nil; err = call() {
		if time.Now().After(end) {
			return err
		}
		time.Sleep(20 * time.Millisecond)
	}
	var taken []any
	for range times {
		begun := time.Now()
		if err := call(); err != nil {
			return err
		}
		taken = append(taken, time.Since(begun).Nanoseconds())
	}
	fmt.Println(taken...)
	return nil
}

// Reads the members, and prints the endpoints of `web` from each kind of list: read SOCKET
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"slices"

	"muster"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	ctx := context.Background()
	client := must(muster.Dial(ctx, os.Args[1]))
	must(client.Members(ctx, nil))
	must(client.LiveMembers(ctx))
	for _, one := range slices.Concat(
		must(client.Service(ctx, "web", nil)).Endpoints,
		must(client.LiveService(ctx, "web", nil)).Current(),
		must(client.Services(ctx, &muster.ServiceOptions{All: true})).Services[0].Endpoints,
	) {
		fmt.Println(one.App, one.Address, one.Port)
	}
}

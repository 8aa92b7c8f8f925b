package muster_test

import (
	"fmt"
	"os"
	"os/exec"
	"testing"

	"muster"
)

func TestAStreamHasTheEndpointsOfItsServices(t *testing.T) {
	ctx, client, agent := setUp(t)
	options := &muster.WatchOptions{Services: []string{"worker", "web"}}
	events := must(client.Watch(ctx, options))
	defer events.Close()
	next := func() string {
		event := must(events.Next())
		return fmt.Sprint(event.Type, " ", event.Service, " ", event.Endpoint.App)
	}
	defer must(client.Attach(ctx, "other", &muster.AttachOptions{Service: "other"})).Close()
	app := must(client.Attach(ctx, "w1", &muster.AttachOptions{Service: "worker"}))
	defer app.Close()
	equal(t, next(), "endpoint-listed worker w1")
	check(app.Drain(ctx))
	equal(t, next(), "endpoint-unlisted worker w1")

	for script, want := range map[string]string{
		"exit 3": "exited 3 ", "kill -KILL $$": "signalled 0 SIGKILL",
	} {
		command := exec.CommandContext(ctx, os.Getenv("MUSTER_BIN"), "--socket="+agent.socket,
			"attach", "--name=w2", "--service=web", "--", "sh", "-c", "read line; "+script)
		input := must(command.StdinPipe())
		check(command.Start())
		equal(t, next(), "endpoint-listed web w2")
		check(input.Close())
		_ = command.Wait()
		event := must(events.Next())
		for event.Type != muster.EventEndpointEnded {
			event = must(events.Next())
		}
		equal(t, fmt.Sprint(event.Cause, " ", event.Status, " ", event.Signal), want)
	}
}

func TestAResetHasTheEndpointsAtFirstAndAfterARestart(t *testing.T) {
	ctx, client, agent := setUp(t)
	defer must(client.Attach(ctx, "other", &muster.AttachOptions{Service: "other"})).Close()
	defer must(client.Attach(ctx, "w1", &muster.AttachOptions{Service: "worker"})).Close()
	options := &muster.WatchOptions{Services: []string{"worker"}, Initial: true}
	events := must(client.Watch(ctx, options))
	defer events.Close()
	reset := must(events.Next())
	equal(t, reset.Type, muster.EventReset)
	equal(t, len(reset.Endpoints), 1)
	equal(t, reset.Endpoints[0].Endpoint.App, "w1")

	options.Since = reset.Cursor
	resumed := must(client.Watch(ctx, options))
	defer resumed.Close()
	equal(t, resumed.Cursor(), reset.Cursor)

	agent.kill()
	agent.start()
	for reset = must(events.Next()); reset.Type != muster.EventReset; {
		reset = must(events.Next())
	}
	equal(t, reset.Endpoints != nil, true)
}

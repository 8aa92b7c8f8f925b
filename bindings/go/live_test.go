package muster_test

import (
	"testing"
	"time"

	"muster"
)

func TestLiveListsStayReadableWhileTheAgentRestarts(t *testing.T) {
	ctx, client, agent := setUp(t)
	is(t, errorOf(client.LiveService(ctx, "", nil)), muster.ErrInvalid)
	is(t, errorOf(client.LiveService(ctx, "a", &muster.ServiceOptions{Wait: 1})), muster.ErrInvalid)
	members, web := must(client.LiveMembers(ctx)), must(client.LiveService(ctx, "web", nil))
	defer members.Close()
	defer web.Close()
	equal(t, len(web.Current()), 0)
	changed := web.Changed()
	options := &muster.AttachOptions{Port: 80, Check: muster.Check{None: true}}
	defer must(client.Attach(ctx, "web", options)).Close()
	receive(t, changed)
	eventually(t, "the endpoint is listed", func() bool { return len(web.Current()) == 1 })

	agent.kill()
	eventually(t, "both are stale", func() bool { return members.Stale() && web.Stale() })
	equal(t, web.Current()[0].Port, 80)
	is(t, errorOf(client.LiveMembers(ctx)), muster.ErrNoAgent)

	agent.start()
	eventually(t, "both are current", func() bool { return !members.Stale() && !web.Stale() })
	before := members.Current()
	check(client.SetTag(ctx, "role", "db"))
	for list := range members.Updates(ctx) {
		if list[0].Tags["role"] == "db" {
			check(members.Close())
		}
	}
	check(ctx.Err())
	equal(t, before[0].Tags["role"], "")
	equal(t, members.Stale(), true)
}

func TestAHeartbeatListsAnEndpointWithoutAPort(t *testing.T) {
	ctx, client, _ := setUp(t)
	options := &muster.AttachOptions{NoPort: true, Checks: []muster.Check{{TTL: time.Hour}}}
	app := must(client.Attach(ctx, "job", options))
	defer app.Close()
	check(app.Heartbeat(ctx, "warning", "late"))
	job := must(client.Service(ctx, "job", &muster.ServiceOptions{Wait: 20 * time.Second}))
	equal(t, job.Endpoints[0].Port, 0)
	equal(t, job.Endpoints[0].Note, "late")
}

func TestALiveListHasTheMembersWithAllTags(t *testing.T) {
	ctx, client, _ := setUp(t, "--tag=role=db")
	list := must(client.LiveMembersWithTags(ctx, map[string]string{"role": "db", "spare": ""}))
	defer list.Close()
	equal(t, len(list.Current()), 0)
	check(client.SetTag(ctx, "spare", ""))
	eventually(t, "the member is listed", func() bool { return len(list.Current()) == 1 })
	check(client.SetTag(ctx, "role", "web"))
	eventually(t, "the member is not listed", func() bool { return len(list.Current()) == 0 })
}

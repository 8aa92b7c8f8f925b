package muster

import (
	"cmp"
	"context"
	"time"
)

// ServiceOptions filters and sorts endpoints, or waits for a change.
type ServiceOptions struct {
	// Tags selects the endpoints that have all of these tags.
	Tags []string
	// All adds the unlisted endpoints, each with its Reason.
	All bool
	// Key sorts the endpoints in rendezvous-hash order.
	Key string
	// Near puts the endpoints in this member's zone first.
	Near bool
	// Since is the Cursor of an earlier result. The request first waits for a change after it.
	Since string
	// Wait limits the wait for a change, or for [ErrNotSynchronized] to end. With Since, the
	// default is 30 seconds. The list is then returned, changed or not.
	Wait time.Duration
}

// Service returns the listed endpoints of a service, from the agent's local copy. It fails with
// [ErrNotSynchronized] while that may be incomplete. Keep the previous list then, and retry.
func (c *Client) Service(
	ctx context.Context, name string, options *ServiceOptions,
) (*Service, error) {
	if name == "" {
		return nil, invalid("the service's name is empty: pass one, or use Services to list all")
	}
	r := newRequest("GET", "/v1/services/%s", name)
	return fetch[Service](ctx, c, orZero(options).apply(ctx, r))
}

// Services is like [Client.Service], for all services.
func (c *Client) Services(ctx context.Context, options *ServiceOptions) (*Services, error) {
	return fetch[Services](ctx, c, orZero(options).apply(ctx, newRequest("GET", "/v1/services")))
}

func (o ServiceOptions) apply(ctx context.Context, r request) request {
	for _, tag := range o.Tags {
		r = r.param("tag", tag)
	}
	if o.Since != "" {
		o.Wait = cmp.Or(o.Wait, 30*time.Second)
	}
	wait := agentTimeout(ctx, max(0, o.Wait))
	return r.flag("all", o.All).optional("key", o.Key).flag("near", o.Near).
		optional("since", o.Since).optional("wait", formatDuration(wait)).
		within(wait + requestTimeout)
}

// Drain unlists the endpoint of an app on the local member. If app is empty, it unlists all its
// endpoints, and moves its shards away.
func (c *Client) Drain(ctx context.Context, app string) error {
	return c.do(ctx, drainRequest("PUT", app))
}

// Undrain undoes [Client.Drain].
func (c *Client) Undrain(ctx context.Context, app string) error {
	return c.do(ctx, drainRequest("DELETE", app))
}

func drainRequest(method, app string) request {
	if app == "" {
		return newRequest(method, "/v1/drain")
	}
	return newRequest(method, "/v1/apps/%s/drain", app)
}

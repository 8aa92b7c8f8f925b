package muster

import "context"

// MembersOptions filters the member list, and sets how recent it must be.
type MembersOptions struct {
	// State selects the members in this state, such as "alive".
	State string
	// Tags selects the members that have all of these tags.
	Tags map[string]string
	// App selects the members on which this app is up.
	App string
	// AtLeast waits until the agent has the view with this number.
	AtLeast uint64
	// Consistent checks with the coordinator first, so that the list has every committed verdict.
	Consistent bool
}

// Members lists the members. To miss no change, pass the list's Cursor to [Client.Watch].
func (c *Client) Members(ctx context.Context, options *MembersOptions) (*Members, error) {
	o := orZero(options)
	r := newRequest("GET", "/v1/members").optional("state", o.State).optional("app", o.App).
		number("at_least", o.AtLeast).flag("consistent", o.Consistent)
	for key, value := range o.Tags {
		r = r.param("tag."+key, value)
	}
	if o.AtLeast != 0 || o.Consistent {
		wait := agentTimeout(ctx, requestTimeout)
		r = r.param("timeout", formatDuration(wait)).within(wait + requestTimeout)
	}
	return fetch[Members](ctx, c, r)
}

// Member looks up a member by name.
func (c *Client) Member(ctx context.Context, name string) (*Member, error) {
	return fetch[Member](ctx, c, newRequest("GET", "/v1/members/%s", name))
}

// Coordinator returns the current coordinator, or fails with [ErrNoCoordinator].
func (c *Client) Coordinator(ctx context.Context) (*Coordinator, error) {
	return fetch[Coordinator](ctx, c, newRequest("GET", "/v1/coordinator"))
}

// WaitCoordinator waits for a coordinator until ctx ends, and for at most five minutes.
func (c *Client) WaitCoordinator(ctx context.Context) (*Coordinator, error) {
	wait := agentTimeout(ctx, longestWait)
	r := newRequest("GET", "/v1/coordinator?wait=true").param("timeout", formatDuration(wait))
	return fetch[Coordinator](ctx, c, r.within(wait+requestTimeout))
}

// Status returns the status of the local agent.
func (c *Client) Status(ctx context.Context) (*Status, error) {
	return fetch[Status](ctx, c, newRequest("GET", "/v1/status"))
}

// Ring returns which members monitor each other.
func (c *Client) Ring(ctx context.Context) (*Rings, error) {
	return fetch[Rings](ctx, c, newRequest("GET", "/v1/ring"))
}

// Evidence returns why a member was suspected or removed.
func (c *Client) Evidence(ctx context.Context, name string) (*Evidence, error) {
	return fetch[Evidence](ctx, c, newRequest("GET", "/v1/members/%s/evidence", name))
}

// SetTag sets a tag on the local member.
func (c *Client) SetTag(ctx context.Context, key, value string) error {
	return c.do(ctx, newRequest("PUT", "/v1/tags/%s", key).withBody("text/plain", []byte(value)))
}

// RemoveTag removes a tag from the local member.
func (c *Client) RemoveTag(ctx context.Context, key string) error {
	return c.do(ctx, newRequest("DELETE", "/v1/tags/%s", key))
}

// Join makes the agent join a cluster through these seeds, each HOST:PORT. It does not wait for
// the join to complete.
func (c *Client) Join(ctx context.Context, seeds ...string) error {
	return c.do(ctx, newRequest("POST", "/v1/join").withJSON(join{append([]string{}, seeds...)}))
}

// Leave makes the agent leave the cluster and stop. It returns when the others are notified.
func (c *Client) Leave(ctx context.Context) error {
	return c.do(ctx, newRequest("POST", "/v1/leave").within(clusterTimeout))
}

// Remove asks the coordinator to remove a member that is no longer running.
func (c *Client) Remove(ctx context.Context, name string) error {
	return c.do(ctx, newRequest("DELETE", "/v1/members/%s", name).within(clusterTimeout))
}

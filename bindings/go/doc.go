// Package muster is a client of the local Muster agent: membership, events, apps and services,
// calls, ledgers, locks and shards. It requires Linux, and an agent of release 0.7 or later.
//
// # Contexts
//
// A context limits the call that it is passed to. A [Lock], [Worker], [Inbox], [App] or [LiveList]
// outlives that context, and lasts until it is closed. Without an earlier deadline, a request fails
// with [ErrSilent] after ten seconds, plus any time for which the agent itself may wait. It waits
// equally long for its turn if the agent has too many requests, or the process too many open files.
//
// The work under a lock or on a shard has a context of its own. It is cancelled before the lease
// expires, and [context.Cause] then returns a [*LostError]. Its Err and Done methods read the
// clock, so they are correct even immediately after the process or its host was suspended. A
// context that is derived from it follows within 50 ms. If a renewal is overdue and waits unread,
// Err and Done block until it is applied, so work that calls them does not starve it of CPU time.
//
// # Options and documents
//
// Every pointer to options may be nil. In the agent's documents, a field that is null or absent
// has its zero value, and a newer agent may send values that are not listed here.
package muster

//go:generate go run ./internal/generate ../../sidecar/src/api/openapi.json types.go

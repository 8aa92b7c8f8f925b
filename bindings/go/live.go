package muster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// LiveList is a list that is kept current in the background, also across restarts of the agent. It
// is safe for concurrent use. The slices that it returns are shared, so do not modify them.
type LiveList[T any] struct {
	latest       atomic.Pointer[snapshot[T]]
	cancel       context.CancelFunc
	opened, done chan struct{}
	// err is the last failure. Read it only after done is closed.
	err error
}

type snapshot[T any] struct {
	items    []T
	isStale  bool
	replaced chan struct{}
}

// LiveMembers follows the members that have not died or left, sorted by name. It waits for the
// first complete list until ctx ends. Members are agents: to follow programs, use
// [Client.LiveService].
func (c *Client) LiveMembers(ctx context.Context) (*LiveList[Member], error) {
	return c.LiveMembersWithTags(ctx, nil)
}

// LiveMembersWithTags is like [Client.LiveMembers], for the members that have all of these tags.
func (c *Client) LiveMembersWithTags(
	ctx context.Context, tags map[string]string,
) (*LiveList[Member], error) {
	tags = maps.Clone(tags)
	return openLiveList(ctx, c, func(ctx context.Context, list *LiveList[Member]) error {
		events, err := c.Watch(ctx, &WatchOptions{Initial: true})
		if err != nil {
			return err
		}
		defer events.Close()
		defer events.disconnect()
		// It is not filtered, so that a late event about an earlier instance is recognized.
		var members []Member
		for hasReset := false; ; {
			switch event, err := events.read(); {
			case err != nil:
				return err
			case event.Type == EventReset:
				hasReset = true
				slices.SortFunc(event.Members, compareNames)
				members = slices.DeleteFunc(event.Members, isGone)
			case hasReset && event.Member != nil:
				members = withMember(members, *event.Member)
			default:
				continue
			}
			list.publish(withTags(members, tags), false)
		}
	})
}

// LiveService follows the endpoints that [Client.Service] returns. It waits for the first complete
// list until ctx ends. The options Since and Wait must not be set.
func (c *Client) LiveService(
	ctx context.Context, name string, options *ServiceOptions,
) (*LiveList[Endpoint], error) {
	o := orZero(options)
	if o.Since != "" || o.Wait != 0 {
		return nil, invalid("a live list waits for changes by itself: omit Since and Wait")
	}
	o.Tags, o.Wait = slices.Clone(o.Tags), 30*time.Second
	return openLiveList(ctx, c, func(ctx context.Context, list *LiveList[Endpoint]) error {
		for o.Since = ""; ; {
			service, err := c.Service(ctx, name, &o)
			if err != nil {
				return err
			}
			list.publish(service.Endpoints, service.Stale)
			o.Since = service.Cursor
		}
	})
}

// Current returns the last complete list. It never blocks.
func (l *LiveList[T]) Current() []T { return l.latest.Load().items }

// Stale reports whether the list may be out of date, because the agent is away or not
// synchronized, the service is [Service.Stale], or the list is closed.
func (l *LiveList[T]) Stale() bool { return l.latest.Load().isStale }

// Changed returns a channel that is closed at the next change of Current or Stale. To miss no
// change, call it before those.
func (l *LiveList[T]) Changed() <-chan struct{} { return l.latest.Load().replaced }

// Updates yields the current list, and again after each change, until ctx ends or the list is
// closed. A slow loop skips to the latest list.
func (l *LiveList[T]) Updates(ctx context.Context) iter.Seq[[]T] {
	return func(yield func([]T) bool) {
		for ctx.Err() == nil {
			latest := l.latest.Load()
			if !yield(latest.items) {
				return
			}
			select {
			case <-latest.replaced:
			case <-ctx.Done():
			case <-l.done:
				return
			}
		}
	}
}

// Close stops the updates. The last list stays readable. It always returns nil.
func (l *LiveList[T]) Close() error {
	l.cancel()
	<-l.done
	return nil
}

// follower publishes lists until its first error.
type follower[T any] func(context.Context, *LiveList[T]) error

func openLiveList[T any](ctx context.Context, c *Client, follow follower[T]) (*LiveList[T], error) {
	background, cancel := context.WithCancel(context.Background())
	l := &LiveList[T]{cancel: cancel, opened: make(chan struct{}), done: make(chan struct{})}
	go l.run(background, c, follow)
	select {
	case <-l.opened:
		return l, nil
	case <-l.done:
	case <-ctx.Done():
	}
	_ = l.Close()
	if ctx.Err() != nil && l.err != nil {
		return nil, fmt.Errorf("%w: %w", contextError(ctx), l.err)
	}
	return nil, cmp.Or(l.err, contextError(ctx))
}

// run gives up only before the first list, while there is a caller to receive the error.
func (l *LiveList[T]) run(ctx context.Context, c *Client, follow follower[T]) {
	defer close(l.done)
	var retry backoff
	for isFirst := true; ; isFirst = false {
		begun := time.Now()
		err := follow(ctx, l)
		isOpen := l.latest.Load() != nil
		if isOpen {
			l.publish(l.Current(), true)
		}
		if ctx.Err() != nil {
			return
		}
		if isOpen && !isTransient(err) && err.Error() != fmt.Sprint(l.err) {
			c.log().Warn("muster: cannot update a live list; retrying", "error", err)
		}
		l.err = err
		if !isOpen && (!isTransient(err) || isFirst && errors.Is(err, ErrNoAgent)) {
			return
		}
		sleep(ctx, retry.next(time.Since(begun), time.Second))
	}
}

func (l *LiveList[T]) publish(items []T, isStale bool) {
	last := l.latest.Load()
	if last != nil && last.isStale == isStale && reflect.DeepEqual(last.items, items) {
		return
	}
	l.latest.Store(&snapshot[T]{slices.Clip(items), isStale, make(chan struct{})})
	if last == nil {
		close(l.opened)
	} else {
		close(last.replaced)
	}
}

// withMember applies an event's member to a sorted list, without modifying that.
func withMember(members []Member, member Member) []Member {
	if member.Self && member.State == "left" {
		return members // The agent is stopping, so the list is about to be stale.
	}
	index, isKnown := slices.BinarySearchFunc(members, member, compareNames)
	before, after := members[:index], members[index:]
	if isKnown {
		if member.Instance < after[0].Instance {
			return members
		}
		after = after[1:]
	}
	if isGone(member) {
		return slices.Concat(before, after)
	}
	return slices.Concat(before, []Member{member}, after)
}

// withTags selects the members that have all of the tags, without modifying the list.
func withTags(members []Member, tags map[string]string) []Member {
	if len(tags) == 0 {
		return members
	}
	return slices.DeleteFunc(slices.Clone(members), func(member Member) bool {
		for key, wanted := range tags {
			if value, ok := member.Tags[key]; !ok || value != wanted {
				return true
			}
		}
		return false
	})
}

func compareNames(a, b Member) int { return strings.Compare(a.Name, b.Name) }

func isGone(member Member) bool {
	// One that was never admitted gets no verdict, and is forgotten without an event.
	hasVanished := member.State == "unreachable" && member.Verdict == ""
	return !member.Self && (hasVanished || member.State == "dead" || member.State == "left")
}

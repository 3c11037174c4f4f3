package storetest

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/data/feed"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/notify"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// Feed runs the conformance tests for [store.Feed]. The store must have no records, and is left without records. All
// clients must access the same store, implement store.Feed, and be allowed to watch sessions.
func Feed(t *testing.T, clients ...store.Keyspace) {
	step(t, "FeedKinds", func(t *testing.T) { feedKinds(t, clients) })
	step(t, "FeedFilters", func(t *testing.T) { feedFilters(t, clients) })
	step(t, "FeedNotifications", func(t *testing.T) { feedNotifications(t, clients) })
	step(t, "FeedExpiry", func(t *testing.T) { feedExpiry(t, clients) })
	step(t, "FeedPaging", func(t *testing.T) { feedPaging(t, clients) })
	step(t, "FeedRefusals", func(t *testing.T) { feedRefusals(t, clients) })
	empty(t, clients[0])
}

// AllEvents selects all events about records and messages.
var AllEvents = wire.Filter{Kinds: wire.RecordKinds | wire.Published, DB: wire.AnyDB}

// Now returns the present position of s, which must be a [store.Feed].
func Now(t testing.TB, s store.Store) wire.Position {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	now, err := store.Now(ctx, s.(store.Feed))
	testutil.OK(t, err)
	return now
}

// NextEvents waits for the first n matching events of s after the given position. s must be a [store.Feed].
func NextEvents(t testing.TB, s store.Store, after wire.Position, n int, of ...wire.Filter) (events []wire.Event) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	for e, err := range store.Watch(ctx, s.(store.Feed), after, of...) {
		t.Helper()
		if err != nil {
			t.Fatalf("after %d of %d events: %v", len(events), n, err)
		}
		if e.Compare(after) <= 0 {
			t.Fatalf("event %v follows position %v", e, after)
		}
		after = e.Position
		events = append(events, e)
		if len(events) == n {
			break
		}
	}
	return events
}

// WantEvents checks the first matching events of s after the given position, and returns them. Each element of want has
// the form "KIND DB KEY", followed by "=DATA" for a message that is not empty.
func WantEvents(t testing.TB, s store.Store, after wire.Position, of []wire.Filter, want ...string) []wire.Event {
	t.Helper()
	events := NextEvents(t, s, after, len(want), of...)
	for i, e := range events {
		got := fmt.Sprintf("%v %d %s", e.Kind, e.DB, e.Key)
		if len(e.Data) > 0 {
			got += "=" + string(e.Data)
		}
		if got != want[i] {
			t.Fatalf("event %d is %.80q, want %.80q", i, got, want[i])
		}
	}
	return events
}

// Message returns a part that publishes data on channel.
func Message(channel, data string) wire.Part {
	return wire.Part{Do: wire.DoPublish, Key: []byte(channel), Record: wire.Record{Value: []byte(data)}}
}

func commitParts(t *testing.T, s store.Keyspace, parts ...wire.Part) {
	t.Helper()
	_, err := s.Commit(t.Context(), parts)
	testutil.OK(t, err)
}

func write(do wire.Do, db uint8, key string) wire.Part {
	return wire.Part{Do: do, DB: db, Key: []byte(key)}
}

// feedKinds checks the events of each kind of write, and that all clients see them at the same positions.
func feedKinds(t *testing.T, clients []store.Keyspace) {
	s := clients[0]
	ctx := t.Context()
	long := strings.Repeat("k", wire.MaxWideKey)
	start := Now(t, clients[len(clients)-1])
	_, err := s.Put(ctx, []byte("a"), wire.Record{Value: []byte("value")}, wire.Condition{})
	testutil.OK(t, err)
	testutil.OK(t, s.Erase(ctx, []byte("a"), wire.Condition{}))
	commitParts(t, s, write(wire.DoStore, 3, ""), Message("c", "one"), write(wire.DoStore, 3, long), Message("c", ""))
	moved := write(wire.DoErase, 3, "")
	moved.Moved = true
	commitParts(t, s, moved, write(wire.DoStore, 3, "c"), write(wire.DoCheck, 3, long),
		write(wire.DoErase, 3, "absent"))

	failing := wire.Part{Key: []byte("absent"), If: wire.Condition{If: wire.IfPresent}}
	if _, err := s.Commit(ctx, []wire.Part{Message("c", "lost"), failing}); err != wire.OtherVersion {
		t.Fatalf("Commit with a failing condition: %v", err)
	}
	commitParts(t, s, NewTree(4, 1, 100).Parts("tree")...)
	commitParts(t, s, write(wire.DoErase, 4, "tree"))
	commitParts(t, s, write(wire.DoEmpty, 3, ""), write(wire.DoEmpty, 9, ""), write(wire.DoStore, 3, "b"))
	testutil.OK(t, s.Clear(ctx))
	testutil.OK(t, s.Add(ctx, []byte("watched"), []byte("data"), time.Hour))
	testutil.OK(t, s.Remove(ctx, []byte("watched")))
	inDB := Message("", "two")
	inDB.DB = 1
	commitParts(t, s, inDB)
	testutil.OK(t, store.Publish(ctx, s, long, []byte("three")))

	var first []wire.Event
	for _, c := range clients {
		events := WantEvents(t, c, start, []wire.Filter{AllEvents, {Kinds: wire.SessionKinds, Prefix: "watched"}},
			"stored 0 a", "deleted 0 a", "stored 3 ", "published 0 c=one", "stored 3 "+long, "published 0 c",
			"moved 3 ", "stored 3 c", "stored 4 tree", "deleted 4 tree", "emptied 3 ", "emptied 9 ", "stored 3 b",
			"emptied 0 ", "session-added 0 watched", "session-removed 0 watched", "published 1 =two",
			"published 0 "+long+"=three")
		if first == nil {
			first = events
		}
		if !slices.EqualFunc(first, events, func(a, b wire.Event) bool { return a.Position == b.Position }) {
			t.Errorf("one client sees the events %v, and another sees %v", first, events)
		}
		// Resume in the middle of a transaction.
		WantEvents(t, c, first[3].Position, []wire.Filter{AllEvents}, "stored 3 "+long)
	}
	if records, err := s.Read(ctx, []store.Name{{Key: long}}, 0); err != nil || records[0].Version != 0 {
		t.Errorf("a message was stored as a record, or Read failed: %v", err)
	}
}

// feedFilters checks each field of a filter.
func feedFilters(t *testing.T, clients []store.Keyspace) {
	s := clients[0]
	start := Now(t, s)
	commitParts(t, s, write(wire.DoStore, 1, "ab"), write(wire.DoStore, 2, "ab"), Message("ab", ""),
		write(wire.DoStore, 1, "a"), write(wire.DoStore, 1, "b"))
	commitParts(t, s, write(wire.DoEmpty, 2, ""), write(wire.DoEmpty, 1, ""), Message("end", ""))
	end := wire.Filter{Kinds: wire.Published, Prefix: "end"}
	for i, c := range []struct {
		filter wire.Filter
		want   []string
	}{
		{wire.Filter{Kinds: wire.Stored, DB: 1, Prefix: "a"}, []string{"stored 1 ab", "stored 1 a"}},
		{wire.Filter{Kinds: wire.Stored, DB: 1, Prefix: "a", Exact: true}, []string{"stored 1 a"}},
		{wire.Filter{Kinds: wire.Stored, DB: wire.AnyDB, Prefix: "ab"}, []string{"stored 1 ab", "stored 2 ab"}},
		{wire.Filter{Kinds: wire.RecordKinds, DB: 1, Prefix: "z"}, []string{"emptied 1 "}},
		{wire.Filter{Kinds: wire.Published, Prefix: "a"}, []string{"published 0 ab"}},
		{wire.Filter{Kinds: wire.Published, DB: 1}, nil},
		{wire.Filter{DB: 1}, nil},
	} {
		WantEvents(t, clients[i%len(clients)], start, []wire.Filter{c.filter, end},
			append(c.want, "published 0 end")...)
	}
}

// feedNotifications checks that keyspace notifications reach the watchers that ask for them, and no others.
func feedNotifications(t *testing.T, clients []store.Keyspace) {
	s, start := clients[0], Now(t, clients[0])
	with := func(do wire.Do, key string, codes ...notify.Code) wire.Part {
		return wire.Part{Do: do, Key: []byte(key), Notifications: codes}
	}
	_, err := s.Put(t.Context(), []byte("n1"), wire.Record{Timeout: time.Hour}, wire.Condition{})
	testutil.OK(t, err)
	commitParts(t, s, with(wire.DoStore, "n1", notify.NewIfMissing, notify.HSet),
		with(wire.DoStore, "n2", notify.NewIfMissing, notify.SAdd), with(wire.DoCheck, "n1", notify.HDel),
		with(wire.DoErase, "n3", notify.Set, notify.Del), with(wire.DoStore, "n4"))
	touch := with(wire.DoTouch, "n2", notify.Persist)
	touch.If.If = wire.IfPresent
	commitParts(t, s, with(wire.DoErase, "n1", notify.Del), touch)
	codes := func(all ...notify.Code) string { return "=" + string(all) }
	for _, c := range clients {
		WantEvents(t, c, start, []wire.Filter{AllEvents}, "stored 0 n1", "stored 0 n1", "stored 0 n2", "stored 0 n4",
			"deleted 0 n1", "stored 0 n2")
		WantEvents(t, c, start, []wire.Filter{AllEvents, {Kinds: wire.Notified}},
			"stored 0 n1"+codes(notify.NewIfMissing, notify.Set, notify.Expire), "stored 0 n1"+codes(notify.HSet),
			"stored 0 n2"+codes(notify.NewIfMissing, notify.SAdd), "notified 0 n1"+codes(notify.HDel),
			"notified 0 n3"+codes(notify.Set, notify.Del), "stored 0 n4", "deleted 0 n1"+codes(notify.Del),
			"stored 0 n2"+codes(notify.Persist))
	}
}

// feedExpiry checks that an expired record or session causes one event, even if a write reaches it first.
func feedExpiry(t *testing.T, clients []store.Keyspace) {
	s, ctx := clients[0], t.Context()
	start := Now(t, s)
	brief := wire.Record{Timeout: time.Millisecond}
	for _, key := range []string{"overwritten", "erased"} {
		_, err := s.Put(ctx, []byte(key), brief, wire.Condition{})
		testutil.OK(t, err)
		testutil.Eventually(t, "the record has expired", func() bool {
			_, err := s.Load(ctx, []byte(key), false)
			return err == wire.NotOK
		})
	}
	commitParts(t, s, write(wire.DoStore, 0, "overwritten"), write(wire.DoErase, 0, "erased"), Message("end", ""))
	end := wire.Filter{Kinds: wire.Published}
	WantEvents(t, s, start, []wire.Filter{{Kinds: wire.RecordKinds, Prefix: "overwritten"}, end},
		"stored 0 overwritten", "expired 0 overwritten", "stored 0 overwritten", "published 0 end")
	WantEvents(t, s, start, []wire.Filter{{Kinds: wire.RecordKinds, Prefix: "erased"}, end},
		"stored 0 erased", "expired 0 erased", "published 0 end")

	testutil.OK(t, s.Add(ctx, []byte("brief"), []byte("data"), time.Millisecond))
	WantEvents(t, clients[len(clients)-1], start, []wire.Filter{{Kinds: wire.SessionKinds, Prefix: "brief"}},
		"session-added 0 brief", "session-expired 0 brief")
}

// feedPaging checks that the events of one transaction may exceed the limits of a response.
func feedPaging(t *testing.T, clients []store.Keyspace) {
	s, reader := clients[0], clients[len(clients)-1]
	start := Now(t, s)
	var parts []wire.Part
	for i := range testutil.Times(codec.MaxEvents+10, wire.MaxWideParts-2) {
		parts = append(parts, Message("", fmt.Sprint(i)))
	}
	parts = append(parts, Message("", strings.Repeat("x", codec.MaxEventBytes+1)), Message("", "last"))
	commitParts(t, s, parts...)
	for at := start; len(parts) > 0; {
		events, next, err := reader.(store.Feed).Events(t.Context(), at, []wire.Filter{{Kinds: wire.Published}})
		testutil.OK(t, err)
		if n := len(events); n > codec.MaxEvents || n > 1 && codec.EventsSize(events) > codec.MaxEventBytes+100 {
			t.Fatalf("a response has %d events and %d bytes", n, codec.EventsSize(events))
		}
		for _, e := range events {
			if len(parts) == 0 || !bytes.Equal(e.Data, parts[0].Value) {
				t.Fatalf("wrong message at %v, with %d left", e, len(parts))
			}
			parts = parts[1:]
		}
		at = next
	}
}

// feedRefusals checks that invalid positions, filters and messages are refused.
func feedRefusals(t *testing.T, clients []store.Keyspace) {
	for _, s := range clients {
		now, ctx := Now(t, s), feed.LimitWait(t.Context(), 0)
		foreign, future := now, now
		foreign.Stamp++
		future.Index += 1 << 30
		for _, c := range []struct {
			after   wire.Position
			filters []wire.Filter
			want    error
		}{
			{now, make([]wire.Filter, codec.MaxFilters), nil},
			{foreign, nil, store.ErrMissed},
			{future, nil, store.ErrMissed},
			{now, make([]wire.Filter, codec.MaxFilters+1), wire.DataRange},
			{now, []wire.Filter{{DB: wire.Databases}}, wire.IDRange},
			{now, []wire.Filter{{Prefix: strings.Repeat("x", wire.MaxWideKey+1)}}, wire.IDRange},
			{now, []wire.Filter{{Kinds: 1 << 15}}, wire.UnknownRequest},
		} {
			if _, _, err := s.(store.Feed).Events(ctx, c.after, c.filters); err != c.want {
				t.Errorf("Events after %v with %d filters: %v, want %v", c.after, len(c.filters), err, c.want)
			}
		}
		if err := store.Publish(t.Context(), s, strings.Repeat("c", wire.MaxWideKey+1), nil); err != wire.IDRange {
			t.Errorf("Publish on a channel with too long a name: %v", err)
		}
	}
}

package resp_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/engine/serve"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
)

// A sessionSite is a server with one client, whose store holds values that together exceed one response.
type sessionSite struct {
	t      *testing.T
	store  *fronttest.Remote
	meter  *fronttest.ReadMeter
	memory *budget.Budget
	client fronttest.Client
	values []string // the current value of each session
}

// newSessionSite returns a site with the given number of sessions. size returns the size of each session.
func newSessionSite(t *testing.T, sessions int, size func(i int) int) *sessionSite {
	s := &sessionSite{t: t, store: fronttest.NewRemote(t), memory: budget.New(40 << 20)}
	s.meter = fronttest.MeterReads(s.store)
	s.values = make([]string, sessions)
	for i := range sessions {
		s.put(i, fmt.Sprintf("old%-*d", size(i), i))
	}
	server, err := resp.New(resp.Config{Store: wideRemote{s.store}})
	testutil.OK(t, err)
	serve.Of(server).SetBudget(s.memory)
	s.client = fronttest.Host(t, server)()
	return s
}

func sessionKey(i int) string { return fmt.Sprintf("s%03d", i) }

// mediumSessions gives each session a size of which one response of the store holds 52.
func mediumSessions(int) int { return 20_000 }

// put changes session i, as a client of another server would.
func (s *sessionSite) put(i int, value string) {
	s.values[i] = value
	record := wire.Record{Value: []byte(value), Timeout: time.Hour}
	_, err := s.meter.Put(s.t.Context(), []byte(sessionKey(i)), record, wire.Condition{})
	testutil.OK(s.t, err)
}

// beforeReadAhead calls f before the third request. The first request is the group's read, and the second request
// fetches one omitted value.
func (s *sessionSite) beforeReadAhead(f func()) {
	s.store.Before = func(bool) error {
		if s.store.Requests.Load() == 3 {
			f()
		}
		return nil
	}
}

// pipeline returns one copy of commands per session, with the session's key in place of KEY.
func (s *sessionSite) pipeline(commands string) (all string) {
	for i := range s.values {
		all += strings.ReplaceAll(commands, "KEY", sessionKey(i))
	}
	return all
}

// want expects one copy of replies per session, with the session's value in place of VALUE.
func (s *sessionSite) want(replies string) {
	s.t.Helper()
	for _, value := range s.values {
		s.client.Want(strings.ReplaceAll(replies, "VALUE", fmt.Sprintf("$%d\r\n%s\r\n", len(value), value)))
	}
}

// copiesRead returns how many times each value has been read from the store on average.
func (s *sessionSite) copiesRead() float64 {
	return float64(s.meter.Bytes.Load()) / float64(len(strings.Join(s.values, "")))
}

// readPrefix reads the start of a session. It needs the whole value, but has a small reply, so its group stays whole.
const readPrefix, oldPrefix, newPrefix = "GETRANGE KEY 0 2\r\n", "$3\r\nold\r\n", "$3\r\nnew\r\n"

// TestGroupReadsOmittedValuesTogether checks that a group needs few requests for values that exceed one response.
func TestGroupReadsOmittedValuesTogether(t *testing.T) {
	for _, c := range []struct {
		name, commands, replies string
		maxRequests             int64
	}{
		{"one command per session", readPrefix, oldPrefix, 3},
		{"read, then touch", readPrefix + "EXPIRE KEY 60\r\n", oldPrefix + ":1\r\n", 5},
		{"touch, then read", "EXPIRE KEY 60\r\n" + readPrefix, ":1\r\n" + oldPrefix, 6},
	} {
		testutil.RunBubble(t, c.name, func(t *testing.T) {
			s := newSessionSite(t, 100, mediumSessions)
			s.client.Send(s.pipeline(c.commands))
			s.want(c.replies)
			if n := s.store.Requests.Load(); n > c.maxRequests {
				t.Errorf("got %d store requests, want at most %d", n, c.maxRequests)
			}
		})
	}
}

// TestReadAheadMixesNoVersions checks that a group does not combine values from before and after another client's
// write.
func TestReadAheadMixesNoVersions(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newSessionSite(t, 100, mediumSessions)
		s.beforeReadAhead(func() {
			for i, value := range s.values {
				s.put(i, "new"+value)
			}
		})
		s.client.Send("EXISTS s000\r\n" + s.pipeline(readPrefix)) // Reads of values alone would need no transaction.
		s.client.Want(":1\r\n" + strings.Repeat(newPrefix, 100))
	})
}

// TestReadAheadCausesNoConflict checks that a group is not retried because of a record that it has only read ahead.
func TestReadAheadCausesNoConflict(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newSessionSite(t, 100, mediumSessions)
		s.beforeReadAhead(func() { s.put(99, "new") })
		ignoreLast := command("EVAL", "return 1", "1", sessionKey(99))
		s.client.Send(strings.Replace(s.pipeline(readPrefix), "GETRANGE s099 0 2\r\n", ignoreLast, 1))
		s.client.Want(strings.Repeat(oldPrefix, 99) + ":1\r\n")
		if copies := s.copiesRead(); copies > 1.1 {
			t.Errorf("each value was read %.2f times, want once", copies)
		}
	})
}

// TestReadAheadKeepsWhatCommandsHaveSeen checks that read-ahead undoes no write of the group, and that it does not
// change the TTL of a record between two commands of the group.
func TestReadAheadKeepsWhatCommandsHaveSeen(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newSessionSite(t, 100, mediumSessions)
		reads := strings.Replace(s.pipeline(readPrefix), "GETRANGE s098", "PTTL s098\r\nGETRANGE s098", 1)
		s.client.Send("PTTL s098\r\nSET s099 new\r\n" + reads)
		ttl := s.client.Line()
		s.client.Want("+OK\r\n" + strings.Repeat(oldPrefix, 98) + ttl + "\r\n" + oldPrefix + newPrefix)
	})
}

// TestReadAheadWithLittleMemory checks that a group reads no values ahead for which it has no memory, and that all of
// its commands still succeed.
func TestReadAheadWithLittleMemory(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const free = 1500 << 10 // enough for the first response, and for less than half of the second
		s := newSessionSite(t, 100, mediumSessions)
		testutil.OK(t, s.memory.Work.Take(t.Context(), s.memory.Work.Limit()-free))
		s.client.Send(s.pipeline(readPrefix))
		s.want(oldPrefix)
		if copies := s.copiesRead(); copies > 1.1 {
			t.Errorf("each value was read %.2f times, want once", copies)
		}
		synctest.Wait()
		if got := s.memory.Work.Limit() - s.memory.Work.Used(); got != free {
			t.Errorf("%d bytes of the budget are free afterwards, want %d", got, free)
		}
	})
}

// TestReadAheadFetchesLittleInVain checks that a group does not fetch the values of commands that need no value, or
// that will be left to the next group.
func TestReadAheadFetchesLittleInVain(t *testing.T) {
	testutil.RunBubble(t, "no value is needed", func(t *testing.T) {
		s := newSessionSite(t, 100, mediumSessions)
		pipeline := "GETRANGE s098 0 2\r\nGETRANGE s099 0 2\r\n"
		for i := range slices.Backward(s.values) { // Begin with the omitted values.
			pipeline += "EXISTS " + sessionKey(i) + "\r\n"
		}
		s.client.Send(pipeline)
		s.client.Want(oldPrefix + oldPrefix)
		s.want(":1\r\n")
		if copies := s.copiesRead(); copies > 0.55 {
			t.Errorf("%.2f of the values were read, want only the first response and two more values", copies)
		}
	})
	testutil.RunBubble(t, "the group ends", func(t *testing.T) {
		s := newSessionSite(t, 100, mediumSessions)
		// The replies to the first 50 commands nearly fill the group.
		s.client.Send(strings.Repeat("GET s000\r\n", 48) + "GET s099\r\nGET s098\r\n" + s.pipeline("GET KEY\r\n"))
		for _, i := range append(make([]int, 48), 99, 98) {
			s.client.Want(fmt.Sprintf("$%d\r\n%s\r\n", len(s.values[i]), s.values[i]))
		}
		s.want("VALUE")
		if copies := s.copiesRead(); copies > 1.65 {
			t.Errorf("each value was read %.2f times, want 1.6: in the first response, and once more", copies)
		}
	})
}

package memcache_test

import (
	"encoding/binary"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/memcache"
	"github.com/distcache/distcache/wire/store"
)

// statuses returns the status of each binary response in responses.
func statuses(responses string) (all []uint16) {
	for b := []byte(responses); len(b) > 0; b = b[24+binary.BigEndian.Uint32(b[8:]):] {
		all = append(all, binary.BigEndian.Uint16(b[6:]))
	}
	return all
}

// TestFailedQuietWrite checks after which failures of a quiet write the next request closes the connection, and that
// the log then has the cause.
func TestFailedQuietWrite(t *testing.T) {
	withOpaque := fronttest.Binary{}.Request
	write, noop, version := withoutOpaque("14 k=a"), withoutOpaque("0a"), withoutOpaque("0b")
	for _, c := range []struct {
		name     string
		failure  error
		requests string
		want     []uint16
		logged   string
	}{
		{"outage", wire.Disconnected, write + version, []uint16{0x86}, "Temporary failure"},
		{"no memory", store.ErrFull, write + write + version, []uint16{0x82, 0x82}, "Out of memory"},
		{"denied", wire.Denied, write + version, []uint16{0x20}, "Auth failure"},
		{"miss", nil, write + version, []uint16{0x01, 0}, ""},
		{"no-op ends the run", store.ErrFull, write + noop + version, []uint16{0x82, 0, 0}, ""},
		{"write has an opaque value", store.ErrFull, withOpaque("14 k=a") + version, []uint16{0x82, 0}, ""},
		{"next request has an opaque value", store.ErrFull, write + withOpaque("0b"), []uint16{0x82, 0}, ""},
		{"write is not quiet", store.ErrFull, withoutOpaque("04 k=a") + version, []uint16{0x82, 0}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			fronttest.Slowly(t, func(t *testing.T, s *fronttest.Slow, as store.Records) {
				var log testutil.Buffer
				_, addr := start(t, memcache.Config{Store: as, Logger: slog.New(slog.NewTextHandler(&log, nil))})
				s.AnswerAll(t, c.failure)
				p := fronttest.Dial(t, addr)
				p.Send(c.requests + withoutOpaque("17")) // QUITQ ends the responses.
				if got := statuses(p.Rest()); !slices.Equal(got, c.want) {
					t.Errorf("got the statuses %#x, want %#x", got, c.want)
				}
				_, cause, closed := strings.Cut(log.String(), "would misread an error")
				if closed != (c.logged != "") || !strings.Contains(cause, c.logged) {
					t.Errorf("got the log %q, want the cause %q", log.String(), c.logged)
				}
			})
		})
	}
}

// TestFailedGetKQCloses checks that a GETKQ with an opaque value, as libmemcached sends it, gets no error response.
func TestFailedGetKQCloses(t *testing.T) {
	fronttest.Slowly(t, func(t *testing.T, s *fronttest.Slow, as store.Records) {
		var log testutil.Buffer
		_, addr := start(t, memcache.Config{Store: as, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		s.AnswerAll(t, wire.Disconnected)
		p := fronttest.Dial(t, addr)
		p.Send(fronttest.Binary{}.Request("0d k=a") + withoutOpaque("0a") + withoutOpaque("17"))
		if got := p.Rest(); got != "" {
			t.Errorf("got %q, want the end of the connection", got)
		}
		if !strings.Contains(log.String(), `error="Temporary failure"`) {
			t.Errorf("the log %q lacks the cause", log.String())
		}
	})
}

// TestRequestsAfterFailedVersion checks that a client that was told that the server is not ready does not wait for the
// store, until the server is ready.
func TestRequestsAfterFailedVersion(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		m := store.NewMemory(0)
		defer m.Close()
		s := &fronttest.Unready{Records: m, Why: store.ErrDown}
		_, addr := start(t, memcache.Config{Store: s})
		p := fronttest.Dial(t, addr)
		ask := func(request string, want uint16) {
			t.Helper()
			p.Send(withoutOpaque(request))
			head := make([]byte, 24)
			if _, err := p.Read(head); err != nil || binary.BigEndian.Uint16(head[6:]) != want {
				t.Fatalf("%s: got header %x, %v; want status %#x", request, head, err, want)
			}
			p.Read(make([]byte, head[11]))
		}
		ask("00 k=a", 0x01)
		ask("0b", 0x01)
		ask("00 k=a", 0x86)
		s.Why = nil
		ask("00 k=a", 0x01)
		s.Why = store.ErrDown
		ask("00 k=a", 0x01)
	})
}

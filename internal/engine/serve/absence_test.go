package serve

import (
	"io"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/base/rawconn"
	"github.com/distcache/distcache/internal/test/testutil"
)

type fakeMember struct {
	alone      bool
	leaderless atomic.Pointer[time.Time]
}

func (m *fakeMember) HasOtherVoters() bool { return !m.alone }

func (m *fakeMember) LeaderlessSince() (since time.Time) {
	if p := m.leaderless.Load(); p != nil {
		since = *p
	}
	return since
}

// A patientSession is a session of the test protocol that may wait through outages.
type patientSession struct {
	lineSession
	waits bool
}

func (s patientSession) WaitsThroughOutages() bool { return s.waits }

// connect returns a client of s that has got a response, and whose session waits through outages if waits is true.
func connect(t *testing.T, s *Server, waits bool) *peer {
	ours, theirs := net.Pipe()
	t.Cleanup(func() { ours.Close() })
	go s.ServeSession(theirs, func(c *Conn) Session { return patientSession{lineSession{newLines(), c}, waits} })
	p := &peer{t, ours}
	p.wantOpen()
	return p
}

func (p *peer) wantOpen() {
	p.t.Helper()
	p.send("say hello")
	p.want("hello")
}

// pause makes s believe that its process has just resumed from a pause of the given length.
func pause(s *Server, length time.Duration) {
	s.mu.Lock()
	s.startAbsenceWatch()
	s.mu.Unlock()
	s.absence.awake.Store(new(time.Now().Add(-length)))
}

// TestAbsenceEndsConnections checks which absences of which servers end the connections that are not patient.
func TestAbsenceEndsConnections(t *testing.T) {
	paused := func(length time.Duration) func(*Server, *fakeMember) {
		return func(s *Server, _ *fakeMember) { pause(s, length) }
	}
	leaderless := func(length time.Duration) func(*Server, *fakeMember) {
		return func(_ *Server, m *fakeMember) {
			m.leaderless.Store(new(time.Now()))
			time.Sleep(length)
			m.leaderless.Store(nil)
		}
	}
	for _, c := range []struct {
		name    string
		timeout time.Duration
		member  *fakeMember
		absence func(*Server, *fakeMember)
		reason  string // the reason in the log, or "" if no connection must be ended
	}{
		{"long pause", 2 * time.Second, &fakeMember{}, paused(3 * time.Second), "paused"},
		{"no leader", 2 * time.Second, &fakeMember{}, leaderless(4 * time.Second), "no leader"},
		{"pause within the timeout", 20 * time.Second, &fakeMember{}, paused(19 * time.Second), ""},
		{"no leader within the timeout", 20 * time.Second, &fakeMember{}, leaderless(19 * time.Second), ""},
		{"election with a short timeout", time.Millisecond, &fakeMember{}, leaderless(2 * time.Second), ""},
		{"only voter", 2 * time.Second, &fakeMember{alone: true}, paused(time.Minute), ""},
		{"proxy", 2 * time.Second, nil, paused(time.Minute), ""},
	} {
		testutil.RunBubble(t, c.name, func(t *testing.T) {
			var log testutil.Buffer
			cfg := newLines().config()
			cfg.RequestTimeout, cfg.Logger = c.timeout, slog.New(slog.NewTextHandler(&log, nil))
			if c.member != nil {
				cfg.Member = c.member
			}
			s := newServer(t, cfg)
			patient, impatient := connect(t, s, true), connect(t, s, false)
			c.absence(s, c.member)
			synctest.Sleep(time.Minute)
			patient.wantOpen()
			if c.reason == "" {
				impatient.wantOpen()
				return
			}
			impatient.wantClosed()
			if !strings.Contains(log.String(), c.reason) {
				t.Errorf("the log %q lacks the reason %q", log.String(), c.reason)
			}
		})
	}
}

// TestClientsReconnectOncePerOutage checks that a connection that is opened during an outage lasts until the next one.
func TestClientsReconnectOncePerOutage(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		cfg, member := newLines().config(), new(fakeMember)
		cfg.Member = member
		s := newServer(t, cfg)
		p := connect(t, s, false)
		for range 2 {
			member.leaderless.Store(new(time.Now()))
			p.wantClosed()
			p = connect(t, s, false)
			synctest.Sleep(time.Minute)
			p.wantOpen()
		}
	})
}

// TestInputAfterPauseIsNotParsed checks a connection whose reader resumes before the server's periodic check.
func TestInputAfterPauseIsNotParsed(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		cfg := newLines().config()
		cfg.Member = new(fakeMember)
		s := newServer(t, cfg)
		p := connect(t, s, false)
		pause(s, time.Minute)
		p.send("say late")
		p.wantClosed()
	})
}

// A countingSession consumes all input, and counts its bytes.
type countingSession struct{ bytes *int }

func (s countingSession) Next(b []byte) (int, error) {
	*s.bytes += len(b)
	return len(b), nil
}

// TestPauseDiscardsAbandonedInput checks when the requests of a client that has closed its connection are parsed.
func TestPauseDiscardsAbandonedInput(t *testing.T) {
	testutil.LargeButRaced(t)
	testutil.NeedsLinux(t, "detects a disconnect behind unread bytes")
	for _, c := range []struct {
		name         string
		pause, since time.Duration
		wantParsed   bool
	}{
		{name: "long pause", pause: 3 * time.Second},
		{name: "short pause", pause: 2 * time.Second, wantParsed: true},
		{name: "earlier pause", pause: 3 * time.Second, since: 2 * time.Second, wantParsed: true},
	} {
		l := testutil.Listen(t, "tcp")
		client := testutil.Dial(t, "tcp", l.Addr().String())
		nc, err := l.Accept()
		testutil.OK(t, err)
		_, err = io.WriteString(client, "request")
		testutil.OK(t, err)
		client.Close()
		testutil.Eventually(t, "the disconnect has arrived", func() bool { return rawconn.PeerClosed(nc) })

		testutil.RunBubble(t, c.name, func(t *testing.T) {
			s, parsed := newServer(t, Config{MaxMessage: maxLine}), 0
			pause(s, c.pause)
			time.Sleep(c.since)
			testutil.OK(t, s.ServeSession(nc, func(*Conn) Session { return countingSession{&parsed} }))
			if got := parsed > 0; got != c.wantParsed {
				t.Errorf("the request was parsed: %t, want %t", got, c.wantParsed)
			}
		})
	}
}

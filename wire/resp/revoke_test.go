package resp_test

import (
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/memnet"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// This file tests clients that lose their access while they still have replies to read.

const (
	pageBytes = 100_000
	// stallingPages is a number of replies that fit into the server's output buffer, but not into the network's buffer.
	stallingPages = memnet.BufferBytes/pageBytes + 2
	// deferringPages is a number of replies that do not fit into the server's output buffer either, so that the later
	// commands stay queued.
	deferringPages = (memnet.BufferBytes+roomTestLimit)/pageBytes + 10
)

// A revocation is one way to take away a client's access.
type revocation struct {
	login  string
	revoke func(s *revokingSite, id string)
}

var revocations = map[string]revocation{
	"password": {"AUTH old", func(s *revokingSite, _ string) { setPasswords(s.t, s.server, 1, 0, "new") }},
	"kill":     {"AUTH new", func(s *revokingSite, id string) { s.admin.do("CLIENT KILL ID "+id, ":1") }},
}

// A revokingSite is a server with an administrator, and a client that is going to lose its access.
type revokingSite struct {
	t             *testing.T
	store         *fronttest.Remote
	server        *resp.Server
	dial          func() fronttest.Client
	admin, client pushClient
	revoke        func()
}

func forEachRevocation(t *testing.T, test func(*testing.T, *revokingSite)) {
	for name, r := range revocations {
		testutil.RunBubble(t, name, func(t *testing.T) { test(t, newRevokingSite(t, r)) })
	}
}

func newRevokingSite(t *testing.T, r revocation) *revokingSite {
	s := &revokingSite{t: t, store: fronttest.NewRemote(t)}
	var err error
	s.server, err = resp.New(resp.Config{Store: remoteWithFeed{s.store, s.store.Keyspace.(store.Feed)},
		Password: "old", AllowFlush: true, Limits: resp.Limits{MaxUntaken: roomTestLimit}})
	testutil.OK(t, err)
	setPasswords(t, s.server, 0, 0, "new", "old")
	s.dial = fronttest.Host(t, s.server)
	s.admin = s.connect("AUTH new", "SET page "+strings.Repeat("x", pageBytes))
	s.client = s.connect(r.login)
	id := s.client.clientID()
	s.revoke = func() { r.revoke(s, id) }
	return s
}

type remoteWithFeed struct {
	*fronttest.Remote
	store.Feed
}

func (s *revokingSite) connect(setup ...string) pushClient {
	return pushClient{s.dial()}.prepare(setup...)
}

func (c pushClient) clientID() string {
	c.do("CLIENT ID")
	return strings.TrimPrefix(c.next(), ":")
}

// sendBehindPages lets the client send commands behind the given number of large reads, and waits until the server
// can do no more.
func (s *revokingSite) sendBehindPages(pages int, commands string) {
	s.client.Send(strings.Repeat("GET page\r\n", pages) + commands)
	for range pages {
		settle()
	}
}

// wantOnlyPages reads until the server closes the client's connection, and expects no replies but large ones.
func (s *revokingSite) wantOnlyPages() {
	s.t.Helper()
	page := "$100000\r\n" + strings.Repeat("x", pageBytes) + "\r\n"
	all := s.client.Rest()
	if rest := strings.ReplaceAll(all, page, ""); rest != "" || all == "" {
		s.t.Errorf("got %d pages and %.100q, want only pages", strings.Count(all, page), rest)
	}
}

func TestRevokedClientRunsNoQueuedCommand(t *testing.T) {
	for name, commands := range map[string]string{
		"read and write":     "GET login\r\nSET login replaced\r\n",
		"MULTI":              "MULTI\r\nGET login\r\nSET login replaced\r\nEXEC\r\n",
		"WATCH":              "WATCH other\r\nDEL login\r\n",
		"script":             command("EVAL", "return redis.call('GETDEL', 'login')", "0"),
		"blocking pop":       "BLPOP jobs 0\r\n",
		"subscription":       "SUBSCRIBE news\r\n",
		"CONFIG":             "CONFIG SET slowlog-max-len 7\r\n",
		"CONFIG after WATCH": "WATCH other\r\nCONFIG SET slowlog-max-len 7\r\n",
		"AUTH":               "DEL login\r\nAUTH old\r\nDEL login\r\n",
		"RESET of the login": "DEL login\r\nRESET\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			forEachRevocation(t, func(t *testing.T, s *revokingSite) {
				s.sendBehindPages(deferringPages, commands)
				s.revoke()
				s.admin.do("SET login secret", "+OK")
				s.admin.do("RPUSH jobs invoice", ":1")
				s.wantOnlyPages()
				s.admin.do("GET login", "secret")
				s.admin.do("LLEN jobs", ":1")
				s.admin.do("CONFIG GET slowlog-max-len", "slowlog-max-len 128")
			})
		})
	}
}

// TestRevokedClientStopsBlocking checks a client that is already blocked, while the server is still writing to it.
func TestRevokedClientStopsBlocking(t *testing.T) {
	forEachRevocation(t, func(t *testing.T, s *revokingSite) {
		s.sendBehindPages(stallingPages, "BLPOP jobs 0\r\n")
		worker := s.connect("AUTH new")
		worker.do("BLPOP jobs 0")
		settle()
		s.revoke()
		s.admin.do("RPUSH jobs invoice", ":1")
		worker.do("", "jobs invoice")
		s.wantOnlyPages()
	})
}

func TestRevokedClientGetsTheReplyOfAStartedCommand(t *testing.T) {
	for pop, reply := range map[string]string{"LPOP jobs": "invoice", "BLPOP jobs 0": "jobs invoice"} {
		t.Run(pop, func(t *testing.T) {
			forEachRevocation(t, func(t *testing.T, s *revokingSite) {
				s.admin.do("RPUSH jobs invoice reminder", ":2")
				release := make(chan struct{})
				s.store.Before = func(write bool) error {
					if write {
						<-release
					}
					return nil
				}
				s.client.do(pop)
				settle()
				s.client.do(pop)
				settle()
				s.revoke()
				close(release)
				s.client.do("", reply)
				if rest := s.client.Rest(); rest != "" {
					t.Errorf("the second pop got %q", rest)
				}
				s.admin.do("LRANGE jobs 0 -1", "reminder")
			})
		})
	}
}

func TestRevokedClientLearnsOfAnUnknownOutcome(t *testing.T) {
	forEachRevocation(t, func(t *testing.T, s *revokingSite) {
		s.store.Before = func(bool) error {
			<-t.Context().Done()
			return nil
		}
		s.client.do("SET login replaced")
		settle()
		s.revoke()
		s.client.Want("-INDOUBT")
	})
}

func TestRevokedClientGetsNoPushes(t *testing.T) {
	for _, start := range []string{"SUBSCRIBE news", "CLIENT TRACKING on BCAST"} {
		t.Run(start, func(t *testing.T) {
			forEachRevocation(t, func(t *testing.T, s *revokingSite) {
				s.client.prepare("HELLO 3", start)
				s.sendBehindPages(stallingPages, "")
				s.revoke()
				s.admin.prepare("SET login secret", "PUBLISH news secret")
				settle()
				s.wantOnlyPages()
			})
		})
	}
}

func TestRevokedClientRedirectsNoInvalidations(t *testing.T) {
	for name, mode := range map[string]string{"read keys": "", "all keys": "BCAST"} {
		t.Run(name, func(t *testing.T) {
			forEachRevocation(t, func(t *testing.T, s *revokingSite) {
				target := s.redirectInvalidations(mode)
				s.sendBehindPages(stallingPages, "")
				s.revoke()
				s.wantNoInvalidation(target)
			})
		})
	}
}

// redirectInvalidations turns on tracking for the client, and returns the connection that gets its invalidations.
func (s *revokingSite) redirectInvalidations(mode string) (target pushClient) {
	target = s.connect("AUTH new")
	s.client.do("CLIENT TRACKING on "+mode+" REDIRECT "+target.clientID(), "+OK")
	target.prepare("SUBSCRIBE __redis__:invalidate")
	s.client.prepare("GET login")
	s.admin.do("SET login first", "+OK")
	target.do("", "message __redis__:invalidate login")
	s.client.prepare("GET login")
	return target
}

func (s *revokingSite) wantNoInvalidation(target pushClient) {
	s.admin.do("SET login second", "+OK")
	settle()
	target.do("PING x", "pong x")
}

// TestClientThatRevokesItself checks that the commands up to the revoking one still run, and that tracking ends.
func TestClientThatRevokesItself(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newRevokingSite(t, revocations["kill"])
		revoke := "CLIENT KILL ID " + s.client.clientID() + " SKIPME no"
		target := s.redirectInvalidations("BCAST PREFIX login")
		s.sendBehindPages(stallingPages, "INCR n\r\nMULTI\r\n"+revoke+"\r\nINCR n\r\nEXEC\r\nINCR n\r\n")
		s.wantNoInvalidation(target)
		const want = "\r\n:1\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n:2\r\n"
		if got := s.client.Rest(); !strings.HasSuffix(got, want) {
			t.Errorf("the replies end with %q, want %q", got[max(0, len(got)-len(want)):], want)
		}
		s.admin.do("GET n", "2")
	})
}

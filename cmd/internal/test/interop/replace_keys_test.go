package interop

import (
	"context"
	cryptotls "crypto/tls"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tickets"
)

// TestLeakedTicketKeyIsReplaced follows "If a key leaks" in the guide with every kind of server. Afterwards no old
// ticket may resume. Nor may a client keep its session by renewing its ticket throughout the replacement.
func TestLeakedTicketKeyIsReplaced(t *testing.T) {
	needs(t, "openssl")
	t.Parallel()
	makeCertificate(t)
	f := newTestCluster(t, 1, 0)
	// The proxy polls every 10 s, and no key expires during the test.
	f.admin(t, "tickets", "create", "web", "-every", "5m", "-life", "5m")
	m := newMachine(t, f, "agent", "web", append(slices.Clone(serverKinds), lighttpd)...)
	testutil.Eventually(t, "the keys have arrived", func() bool {
		return strings.Contains(m.agent.Log(), "shared=true")
	})

	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	var clients sync.WaitGroup
	defer clients.Wait()
	for _, s := range m.servers {
		for _, version := range []uint16{cryptotls.VersionTLS12, cryptotls.VersionTLS13} {
			idle, active := newTicketHolder(t, s, version), newTicketHolder(t, s, version)
			clients.Go(func() {
				if !active.visitUntilFullHandshake(ctx) || !idle.visitUntilFullHandshake(ctx) {
					t.Errorf("%s still resumes an old session of %s", s.Name, cryptotls.VersionName(version))
				}
			})
		}
	}

	// lighttpd keeps its old keys. HAProxy renews an old ticket if its handshake spans the keys' arrival on the socket.
	stopped := slices.DeleteFunc(slices.Clone(m.servers), func(s *tlsServer) bool {
		return s.name != lighttpd.name && !s.socket
	})
	for _, s := range stopped {
		_ = s.Stop() // lighttpd exits with status 1 if it has open connections.
	}
	f.admin(t, "tickets", "rotate", "web", "-drop-old")
	waitForKeyFiles(t, f)
	for _, s := range stopped {
		testutil.OK(t, s.Start())
	}
}

// waitForKeyFiles waits until "dc_admin tickets web" lists the current key for every key file.
func waitForKeyFiles(t *testing.T, f *testCluster) {
	t.Helper()
	leader := f.waitForLeader(t).Admin()
	defer leader.Close()
	testutil.Eventually(t, "all key files have the new key", func() bool {
		sets, err := leader.Tickets(t.Context(), "web")
		testutil.OK(t, err)
		isStale := func(file tickets.Status) bool { return file.Key != sets[0].Keys[0].ID }
		return len(sets[0].Agents) == 1 && !slices.ContainsFunc(sets[0].Agents[0].Files, isStale)
	})
}

// A ticketHolder is a client of one server that always offers its latest ticket.
type ticketHolder struct {
	at     string
	config *cryptotls.Config
}

// newTicketHolder returns a client whose session s resumes.
func newTicketHolder(t *testing.T, s *tlsServer, version uint16) ticketHolder {
	t.Helper()
	h := ticketHolder{s.at.Address, &cryptotls.Config{ServerName: host, InsecureSkipVerify: true, MaxVersion: version,
		ClientSessionCache: cryptotls.NewLRUClientSessionCache(1)}}
	testutil.Eventually(t, s.Name+" resumes a session", func() bool {
		resumed, _ := h.visit(t.Context())
		return resumed
	})
	return h
}

func (h ticketHolder) visit(ctx context.Context) (resumed bool, err error) {
	dialed, err := (&cryptotls.Dialer{Config: h.config}).DialContext(ctx, "tcp", h.at)
	if err != nil {
		return false, err
	}
	c := dialed.(*cryptotls.Conn)
	defer c.Close()
	// A TLS 1.3 ticket arrives before the response. Only the ticket matters, and dnsdist does not respond to HTTP.
	_ = c.SetDeadline(time.Now().Add(200 * time.Millisecond))
	_, _ = io.WriteString(c, page)
	_, _ = c.Read(make([]byte, 1))
	return c.ConnectionState().DidResume, nil
}

// visitUntilFullHandshake reports whether the server has stopped resuming the session before ctx is done.
func (h ticketHolder) visitUntilFullHandshake(ctx context.Context) bool {
	for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
		if resumed, err := h.visit(ctx); err == nil && !resumed {
			return true
		}
	}
	return false
}

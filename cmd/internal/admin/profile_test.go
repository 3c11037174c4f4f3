package admin

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"runtime/pprof"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// profileRequest returns a request for the named profile, from a client whose certificate has the given role. Without a
// role, the client uses plain TCP.
func profileRequest(name string, role tlsconf.Role) *http.Request {
	r := httptest.NewRequest(http.MethodPost, "/v1/profile/"+name, nil)
	if role != "" {
		id := tlsconf.Identity{Cluster: "c", Role: role, Name: "ops"}
		r.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{{URIs: []*url.URL{id.URI()}}}}
	}
	return r
}

func wantResponse(t *testing.T, h http.Handler, r *http.Request, want int) *bytes.Buffer {
	t.Helper()
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	if w.Code != want {
		t.Fatalf("%s: got status %d, want %d", r.URL.Path, w.Code, want)
	}
	return w.Body
}

// TestProfiles uses the routes without a Server, as a proxy does.
func TestProfiles(t *testing.T) {
	mux := http.NewServeMux()
	HandleProfiles(mux)
	ended, end := context.WithCancel(t.Context())
	end() // The CPU profile stops when its client has gone.
	for name, sampleType := range map[string]string{"goroutine": "goroutine", "heap": "inuse_space", "cpu": "cpu"} {
		for _, role := range []tlsconf.Role{"", tlsconf.Monitor, tlsconf.Client} {
			wantResponse(t, mux, profileRequest(name, role), http.StatusForbidden)
		}
		// With this parameter, net/http/pprof would return a stack dump.
		r := profileRequest(name+"?debug=2", tlsconf.Admin).WithContext(ended)
		profile, err := gzip.NewReader(wantResponse(t, mux, r, http.StatusOK))
		testutil.OK(t, err)
		if content, err := io.ReadAll(profile); err != nil || !bytes.Contains(content, []byte(sampleType)) {
			t.Errorf("the %s profile lacks the sample type %q: %v", name, sampleType, err)
		}
	}

	testutil.OK(t, pprof.StartCPUProfile(io.Discard))
	defer pprof.StopCPUProfile()
	wantResponse(t, mux, profileRequest("cpu", tlsconf.Admin), http.StatusConflict)
}

// TestProfileOverTLSInADeadlock lets all reads of the access rules hang. The last rules that were read still apply.
func TestProfileOverTLSInADeadlock(t *testing.T) {
	for blocked, want := range map[string]int{"other": http.StatusOK, "ops": http.StatusForbidden} {
		testutil.RunBubble(t, blocked+" is blocked", func(t *testing.T) {
			memory := store.NewMemory(0)
			defer memory.Close()
			var deadlocked atomic.Bool
			load := func(ctx context.Context, value bool) (wire.Record, error) {
				if deadlocked.Load() {
					<-t.Context().Done()
				}
				return memory.Load(ctx, []byte(internalkey.Access), value)
			}
			log := slog.New(slog.DiscardHandler)
			guard := access.NewGuard(t.Context(), access.Config{Store: memory, Load: load, Local: load, Logger: log})
			t.Cleanup(guard.Close)
			_, err := guard.Change(t.Context(), func(p *access.Policy) error {
				p.Blocked = []string{blocked}
				return nil
			})
			testutil.OK(t, err)
			guard.NameListener(nil, "ops") // The request has no connection that could supply the name.
			s := NewServer(Memory{}, log)
			s.HandleAccess(guard, nil)

			r := profileRequest("goroutine", tlsconf.Admin)
			wantResponse(t, s, r, want)
			deadlocked.Store(true)
			synctest.Sleep(2 * access.Lease)
			wantResponse(t, s, r, want)
		})
	}
}

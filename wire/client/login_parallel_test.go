package client_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A slowWriter counts the calls of Put, and delays each by a commit's duration.
type slowWriter struct {
	store.Records
	puts atomic.Int64
}

func (s *slowWriter) Put(ctx context.Context, key []byte, r wire.Record, c wire.Condition) (uint64, error) {
	s.puts.Add(1)
	time.Sleep(5 * time.Millisecond)
	return s.Records.Put(ctx, key, r, c)
}

// loggedIn returns a browser that has logged in to a site behind a proxy, and the site's store.
func loggedIn(t *testing.T) (*browser, *slowWriter) {
	logins := &slowWriter{Records: clientOfProxy(t, new(atomic.Bool))}
	b := &browser{t: t, site: newSite(logins)}
	b.visit("POST /login", "user=u1&password=example", http.StatusOK)
	return b, logins
}

// postCart sends a form to the cart, and returns the response's status. It is safe for concurrent use.
func (b *browser) postCart(form io.Reader) int {
	w, r := httptest.NewRecorder(), httptest.NewRequest("POST", "/cart", form)
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.AddCookie(b.cookie)
	b.site.ServeHTTP(w, r)
	return w.Code
}

func TestLoginExampleCombinesParallelRequests(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const requests = 100
		b, logins := loggedIn(t)
		var wg sync.WaitGroup
		for range requests {
			wg.Go(func() {
				if status := b.postCart(nil); status != http.StatusOK {
					t.Errorf("got the status %d", status)
				}
			})
		}
		wg.Wait()
		if n := logins.puts.Load(); n > requests/10 {
			t.Errorf("%d requests have taken %d writes", requests, n)
		}
	})
}

// TestLoginExampleLogoutWins logs out after a request has read the login, and before it has written the login back.
func TestLoginExampleLogoutWins(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		b, _ := loggedIn(t)
		otherTab := *b
		var wg sync.WaitGroup
		for range 100 {
			wg.Go(func() {
				if status := b.postCart(nil); status != http.StatusUnauthorized {
					t.Errorf("got the status %d", status)
				}
			})
		}
		synctest.Wait()
		otherTab.visit("POST /logout", "", http.StatusOK)
		wg.Wait()
		b.visit("GET /cart", "", http.StatusUnauthorized)
	})
}

func TestLoginExampleWaitsForNoOtherUpload(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		b, _ := loggedIn(t)
		form, upload := io.Pipe()
		var wg sync.WaitGroup
		defer wg.Wait()
		defer upload.Close()
		wg.Go(func() { b.postCart(form) })
		synctest.Wait()
		b.visit("GET /cart", "", http.StatusOK)
	})
}

package admin

import (
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// TestFlushNeedsADatabase checks that a request without a valid database does not fall back to database 0.
func TestFlushNeedsADatabase(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		m := store.NewMemory(0)
		defer m.Close()
		_, err := m.Put(t.Context(), []byte("login"), wire.Record{}, wire.Condition{})
		testutil.OK(t, err)
		s := NewServer(Memory{Name: "n1", Sessions: m.Len, Records: m}, slog.New(slog.DiscardHandler))
		l := testutil.Listen(t, "unix")
		go s.Serve(l) // stopped by the deferred Shutdown
		defer s.Shutdown(t.Context())
		client := NewClient(testutil.At(t, l).Dial)
		defer client.Close()
		for _, body := range []string{`{}`, `{"db":null}`, `{"db":64}`, `{"db":256}`, `{"db":-1}`} {
			response, err := client.send(t.Context(), http.MethodPost, flushDatabasePath, strings.NewReader(body))
			testutil.OK(t, err)
			response.Body.Close()
			if response.StatusCode != http.StatusBadRequest || m.Len() != 1 {
				t.Errorf("%s: got %s, and %d records are left", body, response.Status, m.Len())
			}
		}
	})
}

package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/wire/store"
)

// TestHangupAtTheStart checks that a SIGHUP during startup, while the certificates are being loaded, does not stop
// dc_client.
func TestHangupAtTheStart(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		ca := filepath.Join(t.TempDir(), "ca")
		testutil.OK(t, tlsconf.InitCA(ca, "test", time.Now()))
		certs, err := tlsconf.NewCert(ca, tlsconf.Request{Role: tlsconf.Client, Name: "web"}, time.Now())
		testutil.OK(t, err)
		file := filepath.Join(t.TempDir(), "conf")
		testutil.OK(t, os.WriteFile(file, []byte("server IP:127.0.0.1:1\ncerts "+certs+"\n"), 0o600))
		p := testutil.Start(t, func(ctx context.Context, stdout, stderr io.Writer) error {
			return run(ctx, []string{"-config", file, "-listen", "TLS:127.0.0.1:0", "-log-format", "json"}, stdout,
				hangup{stderr, t})
		})
		const again = "reloaded the server list"
		testutil.Eventually(t, "the configuration is reloaded", func() bool {
			return len(p.Ended) > 0 || strings.Contains(p.Log.String(), again)
		})
		if len(p.Ended) > 0 {
			t.Error("dc_client exited after SIGHUP")
		}
	})
}

// A hangup is a log writer that sends SIGHUP when the "starting" message is logged.
type hangup struct {
	io.Writer
	t *testing.T
}

func (h hangup) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte(`"starting"`)) {
		testutil.Signal(h.t, syscall.SIGHUP)
	}
	return h.Writer.Write(b)
}

// TestHangup checks that SIGHUP reloads the list of servers from the config file without failing any request, and that
// an invalid file leaves the list unchanged.
func TestHangup(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		dir := testutil.ShortDir(t)
		store := store.NewMemory(0)
		defer store.Close()
		for _, name := range []string{"/a", "/b"} {
			serve(t, dir+name, store)
		}
		file := dir + "/conf"
		write := func(text string) {
			t.Helper()
			testutil.OK(t, os.WriteFile(file, []byte(text), 0o600))
			testutil.Signal(t, syscall.SIGHUP)
		}
		testutil.OK(t, os.WriteFile(file, []byte("server UNIX:"+dir+"/a\n"), 0o600))
		p := start(t, "-config", file, "-listen", "UNIX:"+dir+"/c", "-admin", "UNIX:"+dir+"/admin")
		servers := func() string {
			var status struct{ Servers []struct{ Name string } }
			getJSON(t, dir+"/admin", "/v1/status", &status)
			var names []string
			for _, s := range status.Servers {
				names = append(names, strings.TrimPrefix(s.Name, "UNIX:"+dir))
			}
			return strings.Join(names, " ")
		}

		var over atomic.Bool
		var load sync.WaitGroup
		defer load.Wait()
		defer over.Store(true)
		for i := range 4 {
			c := dial(t, dir+"/c")
			load.Go(func() {
				for n := 0; !over.Load(); n++ {
					id := fmt.Appendf(nil, "%d %d", i, n)
					if err := c.Add(t.Context(), id, id, time.Hour); err != nil {
						t.Errorf("add: %v", err)
					}
					if _, err := c.Get(t.Context(), id); err != nil {
						t.Errorf("get: %v", err)
					}
					time.Sleep(time.Millisecond) // The requests and the next SIGHUP then begin at the same instant.
				}
			})
		}
		for i := range 10 {
			now := []string{"/b", "/a"}[i%2]
			write("server UNIX:" + dir + now + "\n")
			testutil.Eventually(t, now+" is the only server", func() bool { return servers() == now })
		}

		write("server nonsense\n")
		testutil.Eventually(t, "a warning", func() bool {
			return strings.Contains(p.Log.String(), "keeping the current servers")
		})
		if got := servers(); got != "/a" {
			t.Errorf("servers after loading an invalid file = %s, want /a", got)
		}

		// Only the servers are reloaded, so the settings in use have no new timeout.
		write("timeout 9s\nserver UNIX:" + dir + "/b\n")
		client := admin.NewClient(testutil.Address(t, "UNIX:"+dir+"/admin").Dial)
		defer client.Close()
		testutil.Until(t, func() error {
			settings, err := client.Settings(t.Context())
			got := fmt.Sprint(settings)
			if !strings.Contains(got, "{server [UNIX:"+dir+"/b] "+file+":2}") || strings.Contains(got, "9s") {
				return fmt.Errorf("the settings are %s (%v)", got, err)
			}
			return nil
		})

		write("server TLS:127.0.0.1:1\ncerts /etc/distcache\n")
		testutil.Eventually(t, "the log says what to do", func() bool {
			return strings.Contains(p.Log.String(), "restart dc_client")
		})
	})
}

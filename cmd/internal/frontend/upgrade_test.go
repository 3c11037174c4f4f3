package frontend

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tickets"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/server"
	"github.com/distcache/distcache/wire/store"
)

// An oldListener makes its server seem to be a release that does not know access.RecordsQuery.
type oldListener struct{ net.Listener }

func (l oldListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return oldConn{conn}, err
}

type oldConn struct{ net.Conn }

func (c oldConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	copy(b, bytes.ReplaceAll(b[:n], []byte(access.RecordsQuery), []byte(strings.ToUpper(access.RecordsQuery))))
	return n, err
}

// runProgram serves on the loopback, and returns its port as an address for all interfaces. traits has some of the
// words old, records, tickets, private, original and stopped.
func runProgram(t *testing.T, traits string) []wire.Address {
	has := func(word string) bool { return strings.Contains(traits, word) }
	memory := store.NewMemory(0)
	t.Cleanup(func() { memory.Close() })
	cfg := server.Config{Store: memory, PrivateRecords: has("private")}
	if has("original") {
		cfg.Store = struct{ store.Store }{memory}
	}
	testutil.OK(t, memory.Add(t.Context(), []byte("id"), []byte("a TLS session"), time.Hour))
	if has("records") {
		_, err := memory.Put(t.Context(), []byte("login"), wire.Record{}, wire.Condition{})
		testutil.OK(t, err)
	}
	if has("tickets") {
		_, err := tickets.Create(t.Context(), memory, "web", time.Hour, time.Hour)
		testutil.OK(t, err)
	}
	s, err := server.New(cfg)
	testutil.OK(t, err)
	l := testutil.Listen(t, "tcp")
	if has("stopped") { // Keep the port, so that no other program gets it.
		go func() {
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				conn.Close()
			}
		}()
		t.Cleanup(func() { s.Close() })
	} else if has("old") {
		testutil.Serve(t, oldListener{l}, s)
	} else {
		testutil.Serve(t, l, s)
	}
	at, err := config.ParseAddress(fmt.Sprint(":", l.Addr().(*net.TCPAddr).Port))
	testutil.OK(t, err)
	return []wire.Address{at}
}

func TestCheckRemoteClients(t *testing.T) {
	file := filepath.Join(t.TempDir(), "settings")
	testutil.OK(t, os.WriteFile(file, []byte("insecure-clients false\n"), 0o600))
	for _, test := range []struct {
		program, args       string
		hasOldData, refused bool
	}{
		{"old records", "", false, true},
		{"old tickets", "", true, true},
		{"stopped", "", true, true},
		{"old records", "-insecure-clients", true, false},
		{"old records", "-insecure-clients=false", true, false},
		{"old records", "-config " + file, true, false},
		{"old", "", true, false},
		{"old original", "", true, false},
		{"records tickets", "", true, false},
		{"stopped", "", false, false},
	} {
		o, tls, err := parseFlags(strings.Fields(test.args)...)
		testutil.OK(t, err)
		listen := runProgram(t, test.program)
		if err := o.CheckRemoteClients(t.Context(), tls, listen, test.hasOldData); (err != nil) != test.refused {
			t.Errorf("%+v: got %v", test, err)
		}
		local, err := config.ParseAddress(fmt.Sprint("127.0.0.1:", listen[0].Port()))
		testutil.OK(t, err)
		testutil.OK(t, o.CheckRemoteClients(t.Context(), tls, []wire.Address{local}, test.hasOldData))
		o.TrustNetwork()
		testutil.OK(t, o.CheckRemoteClients(t.Context(), tls, listen, test.hasOldData))
	}
}

func TestCheckTicketClients(t *testing.T) {
	for program, refused := range map[string]bool{
		"old tickets": true, "old tickets private": false, "old records": false, "tickets": false, "stopped": false,
	} {
		o, _, err := parseFlags()
		testutil.OK(t, err)
		if err := o.CheckTicketClients(t.Context(), runProgram(t, program)); (err != nil) != refused {
			t.Errorf("%s: got %v", program, err)
		}
	}
}

package server_test

import (
	"bytes"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/server"
)

// A connFrom is a connection that seems to come from the given address.
type connFrom struct {
	net.Conn
	from net.Addr
}

func (c connFrom) RemoteAddr() net.Addr { return c.from }

// connectFrom returns a client of a new server for cfg, to which it seems to connect from the given address.
func connectFrom(t *testing.T, cfg server.Config, from net.Addr) *client {
	cfg.RequestTimeout = testTimeout
	s, err := server.New(cfg)
	testutil.OK(t, err)
	t.Cleanup(func() { s.Close() })
	ours, theirs := net.Pipe()
	t.Cleanup(func() { ours.Close() })
	go s.ServeConn(connFrom{theirs, from})
	return &client{t, ours, wire.NewReader(ours, wire.Responses.WithState())}
}

func TestStrangersGetOnlySessions(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		login, memory := []byte("login"), newMemory(t)
		_, err := memory.Put(t.Context(), login, wire.Record{Value: []byte("alice")}, wire.Condition{})
		testutil.OK(t, err)
		var log testutil.Buffer
		cfg := server.Config{Store: memory, LocalRecords: true, AllowClear: true, WatchSessions: true,
			Logger: slog.New(slog.NewTextHandler(&log, nil))}
		c := connectFrom(t, cfg, &net.TCPAddr{IP: net.ParseIP("192.0.2.1")})

		c.want(wire.Denied, wire.OpHave, []byte(codec.RecordsQuery))
		if log.String() != "" {
			t.Errorf("the question was logged: %s", &log)
		}
		for op, payload := range map[wire.Op][]byte{
			codec.OpLoad:   codec.AppendLoad(nil, login, true),
			codec.OpStore:  codec.AppendStore(nil, login, &wire.Record{}, wire.Condition{}),
			codec.OpErase:  codec.AppendErase(nil, login, wire.Condition{}),
			codec.OpClear:  nil,
			codec.OpRead:   codec.AppendName([]byte{1}, 0, login),
			codec.OpChange: codec.AppendPart(nil, &wire.Part{Do: wire.DoErase, Key: login}),
			codec.OpScan:   codec.AppendScan(nil, 0, 0, 10, nil),
			codec.OpCount:  nil,
			codec.OpWatch:  codec.AppendWatch(nil, &codec.Watch{Filters: []wire.Filter{{Kinds: wire.SessionKinds}}}),
		} {
			c.want(wire.Denied, op, payload)
		}
		if !strings.Contains(log.String(), "-insecure-clients") {
			t.Errorf("the log does not name the flag: %s", &log)
		}

		// A session with a record's key is another entry.
		c.want(wire.NotOK, wire.OpGet, login)
		c.want(wire.OK, wire.OpAdd, wire.AppendAdd(nil, login, []byte("a TLS session"), time.Hour))
		c.want(wire.OK, wire.OpHave, login)
		if got := c.roundTrip(wire.OpGet, login); string(got) != "a TLS session" {
			t.Errorf("GET returns %q", got)
		}
		c.want(wire.OK, wire.OpRemove, login)
		if r, err := memory.Load(t.Context(), login, true); err != nil || string(r.Value) != "alice" {
			t.Errorf("the record is now %q, %v", r.Value, err)
		}
	})
}

func TestWhoIsAStranger(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		tcp := func(ip string) net.Addr { return &net.TCPAddr{IP: net.ParseIP(ip)} }
		for _, test := range []struct {
			from         net.Addr
			localRecords bool
			want         wire.Status
		}{
			{tcp("192.0.2.1"), true, wire.Denied},
			{tcp("2001:db8::1"), true, wire.Denied},
			{tcp("192.0.2.1"), false, wire.OK},
			{tcp("127.0.1.1"), true, wire.OK},
			{tcp("::ffff:127.0.0.1"), true, wire.OK},
			{tcp("::1"), true, wire.OK},
			{&net.UnixAddr{Net: "unix"}, true, wire.OK},
		} {
			c := connectFrom(t, server.Config{Store: newMemory(t), LocalRecords: test.localRecords}, test.from)
			c.want(test.want, wire.OpHave, []byte(codec.RecordsQuery))
			if got := c.roundTrip(codec.OpCount, nil); !bytes.HasPrefix(got, []byte{byte(test.want)}) {
				t.Errorf("%+v: COUNT returns %v", test, got)
			}
		}
	})
}

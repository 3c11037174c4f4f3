package loadtest

import (
	"net"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// A fakeServer is a function that acts as a server in tests. It is called with each request and its connection, and
// returns false to close the connection.
type fakeServer func(nc net.Conn, request wire.Message) bool

func (p fakeServer) listen(t *testing.T) wire.Address {
	t.Helper()
	l := testutil.Listen(t, "unix")
	go func() {
		for {
			nc, err := l.Accept()
			if err != nil {
				return
			}
			go p.serve(nc)
		}
	}()
	return testutil.At(t, l)
}

func (p fakeServer) serve(nc net.Conn) {
	defer nc.Close()
	r := wire.NewReader(nc, wire.Requests)
	for {
		time.Sleep(time.Millisecond) // A fake clock advances only while the benchmark waits.
		var m wire.Message
		if r.Read(&m) != nil || !p(nc, m) {
			return
		}
	}
}

func okResponse(m wire.Message) []byte {
	m.Response, m.Payload = true, []byte{0}
	return wire.AppendMessage(nil, &m)
}

// TestBenchAgainstPeers checks that a benchmark survives servers that violate the protocol, and counts their corrupt
// responses separately from lost connections.
func TestBenchAgainstPeers(t *testing.T) {
	for name, tt := range map[string]struct {
		peer  fakeServer
		error string // error is the expected kind of error, or empty for none.
	}{
		"byte by byte": {func(nc net.Conn, m wire.Message) bool {
			for _, b := range okResponse(m) {
				if _, err := nc.Write([]byte{b}); err != nil {
					return false
				}
			}
			return true
		}, ""},
		"other operation": {func(nc net.Conn, m wire.Message) bool {
			m.Op = wire.OpGet
			_, err := nc.Write(okResponse(m))
			return err == nil
		}, "corrupt answer"},
		"two answers": {func(nc net.Conn, m wire.Message) bool {
			_, err := nc.Write(append(okResponse(m), okResponse(m)...))
			return err == nil
		}, ""},
		"another protocol": {func(nc net.Conn, _ wire.Message) bool {
			_, _ = nc.Write([]byte("HTTP/1.1 400 Bad Request\r\n\r\n"))
			return false
		}, "corrupt answer"},
		"half an answer": {func(nc net.Conn, m wire.Message) bool {
			_, _ = nc.Write(okResponse(m)[:10])
			return false
		}, "corrupt answer"},
		"none": {func(net.Conn, wire.Message) bool { return false }, "connection lost"},
	} {
		for mode, persistent := range map[string]bool{"kept": true, "each time": false} {
			testutil.RunBubble(t, name+"/"+mode, func(t *testing.T) {
				cfg := benchConfig(t, "add=1", tt.peer.listen(t))
				cfg.Persistent, cfg.Pipeline, cfg.DataMax = persistent, 1, codec.MaxAddData
				r := runBenchUntil(t, cfg, func(r *Result) bool { return r.Total.Good > 0 || r.Errors[tt.error] > 0 })
				if tt.error == "" && (r.Total.Good == 0 || len(r.Errors) > 0) {
					t.Errorf("unexpected result: %d successful responses, errors %v", r.Total.Good, r.Errors)
				}
				if tt.error != "" && (r.Total.Good > 0 || r.Errors[tt.error] == 0) {
					t.Errorf("got %d successful responses and errors %v, want only %q",
						r.Total.Good, r.Errors, tt.error)
				}
			})
		}
	}
}

// TestBenchRequestTimeout checks that a benchmark abandons a request after RequestTimeout, and then sends another.
func TestBenchRequestTimeout(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		silent := fakeServer(func(net.Conn, wire.Message) bool { return true })
		cfg := benchConfig(t, "add=1", silent.listen(t))
		cfg.Pipeline, cfg.RequestTimeout = 1, 30*time.Millisecond
		r := runBenchUntil(t, cfg, func(r *Result) bool { return r.Errors["no answer in time"] >= 2 })
		if r.Errors["no answer in time"] < 2 || r.Total.Good > 0 {
			t.Errorf("unexpected result: %d successful responses, errors %v", r.Total.Good, r.Errors)
		}
	})
}

package main

import (
	"bufio"
	"bytes"
	"net"
	"strings"
	"testing"
	"time"
)

// A recordingConn is a connection that only collects the bytes written to it.
type recordingConn struct {
	net.Conn
	sent bytes.Buffer
}

func (c *recordingConn) Write(b []byte) (int, error) { return c.sent.Write(b) }
func (c *recordingConn) SetDeadline(time.Time) error { return nil }

// TestWriteDurably checks that a write succeeds only after WAITAOF has reported both the master and a replica.
func TestWriteDurably(t *testing.T) {
	for _, c := range []struct {
		responses string
		waits     int
		ok        bool
	}{
		{"+OK *2 :1 :1", 1, true},
		{"+OK *2 :1 :2", 1, true},
		{"+OK *2 :1 :0 *2 :0 :2 *2 :1 :1", 3, true},
		{"+OK *2 :1 :0", 2, false},
		{"+OK -ERR", 1, false},
		{"-ERR", 0, false},
	} {
		conn := &recordingConn{}
		in := strings.NewReader(strings.ReplaceAll(c.responses+" ", " ", "\r\n"))
		client := &plain{protocol: durableRedis, conn: conn, in: bufio.NewReader(in)}
		err := client.add(t.Context(), make([]byte, idLen), []byte("data"))
		if waits := strings.Count(conn.sent.String(), waitAOF); (err == nil) != c.ok || waits != c.waits {
			t.Errorf("%s: got %v after %d WAITAOF commands, want success %t after %d", c.responses, err, waits, c.ok,
				c.waits)
		}
	}
}

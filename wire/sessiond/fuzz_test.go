package sessiond_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/sessiond"
)

// FuzzDatagram sends arbitrary datagrams. It checks that only a valid GET gets a response, that the response repeats
// the key, and that the server still serves the next request.
func FuzzDatagram(f *testing.F) {
	testutil.Large(f)
	f.Add(datagram(add, 300, "k", "value"))
	f.Add(datagram(get, 0, "k", ""))
	f.Add(datagram(get, 0, "k", "more"))
	f.Add(datagram(remove, 0, "k", ""))
	f.Add([]byte("get k\r\n"))
	_, addr := start(f, sessiond.Config{AllowRemove: true})
	c := dial(f, addr)
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) > 1400 {
			t.Skip()
		}
		p := client{t, c.UDPConn}
		testutil.OK(t, p.SetDeadline(time.Now().Add(testutil.Timeout)))
		_, err := p.Write(b)
		testutil.OK(t, err)
		p.send(get, 0, "\x00last", "")
		answer := make([]byte, 1000)
		n, err := p.Read(answer)
		testutil.OK(t, err)
		if len(b) >= 36 && len(b) <= 548 && b[0] == 1 && b[1] == get {
			if n < 36 || n > 548 || answer[1] != 0x80 && answer[1] != 0x81 || !bytes.Equal(answer[4:36], b[4:36]) {
				t.Fatalf("request %q got the unexpected response %q", b, answer[:n])
			}
			n, err = p.Read(answer)
			testutil.OK(t, err)
		}
		if n < 36 || answer[4] != 0 || string(answer[5:9]) != "last" {
			t.Fatalf("request %q got the unexpected response %q", b, answer[:n])
		}
	})
}

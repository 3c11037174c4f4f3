package tlsconf

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/base/rawconn"
	"github.com/distcache/distcache/internal/test/testutil"
)

// An impatientConn is a client's connection that gives up instead of waiting for a response.
type impatientConn struct{ net.Conn }

func (impatientConn) Read([]byte) (int, error) { return 0, io.EOF }

// TestAbandonedHandshakeIsSkipped checks that a server neither exchanges keys nor signs for a client that has hung up
// after its hello. The client closes only its own direction, so that the test can see what the server sends.
func TestAbandonedHandshakeIsSkipped(t *testing.T) {
	testutil.Large(t)
	testutil.NeedsLinux(t, "POLLRDHUP")
	source := newSource(t, newCA(t, "prod"), Request{Role: Node, Name: "n1"}, time.Now())
	l := testutil.Listen(t, "tcp", "127.0.0.1:0")
	client := testutil.Dial(t, "tcp", l.Addr().String())
	if tls.Client(impatientConn{client}, source.Client(ClientOptions{})).Handshake() == nil {
		t.Fatal("the handshake succeeded without a server")
	}
	testutil.OK(t, client.(*net.TCPConn).CloseWrite())

	accepted, err := l.Accept()
	testutil.OK(t, err)
	testutil.Eventually(t, "the client has hung up", func() bool { return rawconn.PeerClosed(accepted) })
	// Servers log io.EOF only at the debug level, so a storm does not flood the log.
	if err := tls.Server(accepted, source.Server(ServerOptions{})).Handshake(); !errors.Is(err, io.EOF) {
		t.Errorf("got the error %v, want EOF", err)
	}
	accepted.Close()

	const alertRecord = 21
	response, err := io.ReadAll(client)
	testutil.OK(t, err)
	if len(response) > 0 && response[0] != alertRecord {
		t.Errorf("the server sent %d bytes, want at most an alert", len(response))
	}
}

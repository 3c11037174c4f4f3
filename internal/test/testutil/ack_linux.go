package testutil

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// An AckProbe observes calls of rawconn.AckNow. It is a connection whose method NetConn returns an idle TCP socket that
// delays its ACKs. That socket has no traffic, so only the socket option TCP_QUICKACK ends the delay.
type AckProbe struct {
	net.Conn
	t    testing.TB
	idle *net.TCPConn
}

// NewAckProbe returns an AckProbe that reads and writes nc.
func NewAckProbe(t testing.TB, nc net.Conn) *AckProbe {
	// The idle socket is real even in a bubble, where nothing ever waits for it.
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	OK(t, err)
	t.Cleanup(func() { l.Close() })
	idle, err := net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr))
	OK(t, err)
	t.Cleanup(func() { idle.Close() })
	p := &AckProbe{Conn: nc, t: t, idle: idle}
	p.control(func(fd int) error { return unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_QUICKACK, 0) })
	return p
}

// NetConn returns the idle socket.
func (p *AckProbe) NetConn() net.Conn { return p.idle }

// Acknowledged reports whether rawconn.AckNow has been called for p.
func (p *AckProbe) Acknowledged() bool {
	var isQuick int
	p.control(func(fd int) (err error) {
		isQuick, err = unix.GetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_QUICKACK)
		return err
	})
	return isQuick != 0
}

func (p *AckProbe) control(f func(fd int) error) {
	raw, err := p.idle.SyscallConn()
	OK(p.t, err)
	var failed error
	OK(p.t, raw.Control(func(fd uintptr) { failed = f(int(fd)) }))
	OK(p.t, failed)
}

// A probedListener accepts TLS connections through one AckProbe. It must get only one connection.
type probedListener struct {
	net.Listener
	probe  *AckProbe
	config *tls.Config
}

func (l probedListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.probe.Conn = nc
	return tls.Server(l.probe, l.config), nil
}

// WantHandshakeAcknowledged checks that a server calls rawconn.AckNow after a TLS handshake, and not before. start must
// serve the given TLS listener in the background.
func WantHandshakeAcknowledged(t *testing.T, start func(net.Listener)) {
	public, private, err := ed25519.GenerateKey(nil)
	OK(t, err)
	template := new(x509.Certificate)
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	OK(t, err)
	config := &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}}
	l := probedListener{Listen(t, "tcp"), NewAckProbe(t, nil), config}
	start(l)

	beforeLastMessage := func(tls.ConnectionState) error {
		if l.probe.Acknowledged() {
			return errors.New("the server has called AckNow before the end of the handshake")
		}
		return nil
	}
	client := tls.Client(Dial(t, "tcp", l.Addr().String()),
		&tls.Config{InsecureSkipVerify: true, VerifyConnection: beforeLastMessage}) // The certificate is self-signed.
	defer client.Close()
	OK(t, client.SetDeadline(time.Now().Add(Timeout)))
	OK(t, client.Handshake())
	Eventually(t, "the server acknowledges the handshake", l.probe.Acknowledged)
}

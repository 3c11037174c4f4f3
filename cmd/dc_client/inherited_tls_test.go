package main

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tlsconf"
)

// passSocket returns the FD: address of a listening socket such as systemd passes, and the address for its clients.
func passSocket(t *testing.T) (passed, address string) {
	l := testutil.Listen(t, "tcp")
	defer l.Close()
	raw, err := l.(*net.TCPListener).SyscallConn()
	testutil.OK(t, err)
	var fd int
	testutil.OK(t, raw.Control(func(own uintptr) { fd, err = syscall.Dup(int(own)) })) // It is not close-on-exec.
	testutil.OK(t, err)
	return fmt.Sprint("FD:", fd), l.Addr().String()
}

func TestPasswordPortOnAPassedSocket(t *testing.T) {
	testutil.Large(t)
	ca := t.TempDir()
	testutil.OK(t, tlsconf.InitCA(ca, "test", time.Now()))
	dir, err := tlsconf.NewCert(ca, tlsconf.Request{Role: tlsconf.Node, Name: "a", Hosts: []string{"a"}}, time.Now())
	testutil.OK(t, err)
	files := tlsconf.Dir(dir)
	for otherPort, wantsTLS := range map[string]bool{"IP:127.0.0.1:0": true, "TLS:127.0.0.1:0": false} {
		passed, address := passSocket(t)
		start(t, "-server", "UNIX:"+t.TempDir()+"/nobody", "-listen", "IP:127.0.0.1:0", "-redis-auth", passed,
			"-redis-auth", otherPort, "-redis-auth-cert", files.Cert, "-redis-auth-key", files.Key)
		nc := testutil.Dial(t, "tcp", address)
		if wantsTLS {
			nc = tls.Client(nc, &tls.Config{InsecureSkipVerify: true})
		}
		testutil.OK(t, nc.SetDeadline(time.Now().Add(testutil.Timeout)))
		_, err := io.WriteString(nc, "GET k\r\n")
		testutil.OK(t, err)
		reply := make([]byte, len("-NOAUTH"))
		if _, err := io.ReadFull(nc, reply); err != nil || string(reply) != "-NOAUTH" {
			t.Errorf("beside %s: got %q, %v; want NOAUTH", otherPort, reply, err)
		}
	}
}

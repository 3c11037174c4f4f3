package wire_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// inheritDescriptor duplicates f's file descriptor, to simulate an inherited one, and returns the new number as a
// string.
func inheritDescriptor(t *testing.T, f interface{ File() (*os.File, error) }) string {
	t.Helper()
	file, err := f.File()
	testutil.OK(t, err)
	defer file.Close()
	return dup(t, file)
}

func dup(t *testing.T, f *os.File) string {
	t.Helper()
	raw, err := f.SyscallConn()
	testutil.OK(t, err)
	var fd int
	testutil.OK(t, raw.Control(func(n uintptr) { fd, err = syscall.Dup(int(n)) }))
	testutil.OK(t, err)
	return strconv.Itoa(fd)
}

// connectedPair returns both ends of a new loopback TCP connection.
func connectedPair(t *testing.T) (client, server net.Conn) {
	t.Helper()
	l := listen(t, "IP:127.0.0.1:0")
	client, err := net.Dial("tcp", l.Addr().String())
	testutil.OK(t, err)
	server, err = l.Accept()
	testutil.OK(t, err)
	t.Cleanup(func() { client.Close(); server.Close() })
	return client, server
}

func testListenOnInheritedListener(t *testing.T) {
	inherited := listen(t, "IP:127.0.0.1:0")
	address := testutil.Address(t, "FD:"+inheritDescriptor(t, inherited.(*net.TCPListener)))
	if _, err := address.Dial(context.Background()); err == nil {
		t.Error("dialled a listening socket")
	}
	l := listen(t, address.String())
	inherited.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	testutil.OK(t, err)
	defer client.Close()
	server, err := l.Accept()
	testutil.OK(t, err)
	defer server.Close()
	checkPingPong(t, client, server)
}

func testListenOnInheritedConnection(t *testing.T) {
	client, theirs := connectedPair(t)
	l := listen(t, "FD:"+inheritDescriptor(t, theirs.(*net.TCPConn)))
	server, err := l.Accept()
	testutil.OK(t, err)
	checkPingPong(t, client, server)
	server.Close()
	if _, err := l.Accept(); err != io.EOF {
		t.Errorf("after the only connection: %v", err)
	}
	l.Close()
	if _, err := l.Accept(); err == nil {
		t.Error("accepted from a closed listener")
	}

	client, theirs = connectedPair(t)
	server, err = testutil.Address(t, "FD:"+inheritDescriptor(t, theirs.(*net.TCPConn))).Dial(context.Background())
	testutil.OK(t, err)
	defer server.Close()
	checkPingPong(t, client, server)
}

// pipes returns a client connection made of two pipes, and the FD:READ:WRITE address of the pipes' other ends.
func pipes(t *testing.T) (client net.Conn, address string) {
	t.Helper()
	in, toServer, err := os.Pipe()
	testutil.OK(t, err)
	fromServer, out, err := os.Pipe()
	testutil.OK(t, err)
	address = "FD:" + dup(t, in) + ":" + dup(t, out)
	in.Close()
	out.Close()
	client, err = testutil.Address(t, "FD:"+dup(t, fromServer)+":"+dup(t, toServer)).Dial(context.Background())
	testutil.OK(t, err)
	fromServer.Close()
	toServer.Close()
	t.Cleanup(func() { client.Close() })
	return client, address
}

func testDescriptorPair(t *testing.T) {
	client, address := pipes(t)
	l := listen(t, address)
	server, err := l.Accept()
	testutil.OK(t, err)
	checkPingPong(t, client, server)
	if got := server.RemoteAddr().String(); got != address {
		t.Errorf("remote address %s, want %s", got, address)
	}
	testutil.OK(t, client.(interface{ CloseWrite() error }).CloseWrite())
	if n, err := server.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("after the peer's end: %d, %v", n, err)
	}
	server.Close()
	if n, err := client.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("after Close: %d, %v", n, err)
	}
}

func TestBadDescriptors(t *testing.T) {
	r, w, err := os.Pipe()
	testutil.OK(t, err)
	defer r.Close()
	defer w.Close()
	ctx := context.Background()
	_, err = testutil.Address(t, "FD:"+dup(t, r)).Listen(ctx)
	if !strings.Contains(errString(err), "not a socket") {
		t.Errorf("a pipe: %v", err)
	}
	for _, s := range []string{"FD:987654", "FD:987654:987655"} {
		_, err := testutil.Address(t, s).Listen(ctx)
		if !strings.Contains(errString(err), "descriptor 987654: bad file descriptor") {
			t.Errorf("%s: %v", s, err)
		}
		if _, err := testutil.Address(t, s).Dial(ctx); err == nil {
			t.Errorf("%s: dialled", s)
		}
	}
}

// testDescriptorIsTakenOnce checks that an FD: address cannot be used twice, even after the process has opened more
// files that could have reused the descriptor number.
func testDescriptorIsTakenOnce(t *testing.T) {
	ctx := context.Background()
	client, theirs := connectedPair(t)
	single := testutil.Address(t, "FD:"+inheritDescriptor(t, theirs.(*net.TCPConn)))
	server, err := single.Dial(ctx)
	testutil.OK(t, err)
	defer server.Close()
	checkPingPong(t, client, server)

	_, address := pipes(t)
	pair := testutil.Address(t, address)
	both, err := pair.Dial(ctx)
	testutil.OK(t, err)
	defer both.Close()

	for range 20 { // open enough files to fill every free descriptor number
		another, other := connectedPair(t)
		for _, a := range []wire.Address{single, pair} {
			if nc, err := a.Dial(ctx); !strings.Contains(errString(err), "already in use") {
				t.Fatalf("%v, dialled again: %v, %v", a, nc, err)
			}
			if l, err := a.Listen(ctx); !strings.Contains(errString(err), "already in use") {
				t.Fatalf("%v, listened on after that: %v, %v", a, l, err)
			}
		}
		checkPingPong(t, another, other)
	}
}

// TestStandardDescriptors checks that stdin and stdout can serve as the connection, as under inetd, and that files
// opened later do not reuse descriptors 0 and 1.
func TestStandardDescriptors(t *testing.T) {
	testutil.Large(t)
	const child = "WIRE_TEST_CHILD"
	if os.Getenv(child) != "" {
		l := listen(t, "FD:0:1")
		server, err := l.Accept()
		testutil.OK(t, err)
		f, err := os.Open(os.DevNull)
		testutil.OK(t, err)
		fmt.Fprintf(server, "%v", f.Fd() > 2)
		io.Copy(server, server)
		server.Close()
		if _, err := l.Accept(); err != io.EOF {
			t.Fatal(err)
		}
		if _, err := server.Write([]byte("x")); err == nil {
			t.Fatal("written after Close")
		}
		return
	}
	cmd := exec.Command(os.Args[0], "-test.run=^TestStandardDescriptors$")
	cmd.Env = append(os.Environ(), child+"=1")
	cmd.Stdin = strings.NewReader(" ping")
	var out, log strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &log
	if err := cmd.Run(); err != nil || out.String() != "true ping" {
		t.Errorf("%v, %q, %s", err, &out, &log)
	}
}

// testDescriptorDeadlines checks that reads and writes on a pair of descriptors honor deadlines.
func testDescriptorDeadlines(t *testing.T) {
	client, _ := pipes(t)
	testutil.OK(t, client.SetDeadline(time.Now().Add(-time.Second)))
	if _, err := client.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("read: %v", err)
	}
	if _, err := client.Write(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("write: %v", err)
	}
}

// TestDescriptorsOfFiles checks that an FD:READ:WRITE address works if both descriptors are regular files, and that
// setting a deadline on such a connection does not fail.
func TestDescriptorsOfFiles(t *testing.T) {
	dir := t.TempDir()
	testutil.OK(t, os.WriteFile(dir+"/in", []byte("ping"), 0o600))
	in, err := os.Open(dir + "/in")
	testutil.OK(t, err)
	defer in.Close()
	out, err := os.Create(dir + "/out")
	testutil.OK(t, err)
	defer out.Close()
	nc, err := testutil.Address(t, "FD:"+dup(t, in)+":"+dup(t, out)).Dial(t.Context())
	testutil.OK(t, err)
	defer nc.Close()
	testutil.OK(t, nc.SetDeadline(time.Now().Add(testutil.Timeout)))
	_, err = io.Copy(nc, nc)
	testutil.OK(t, err)
	if b, err := os.ReadFile(dir + "/out"); err != nil || string(b) != "ping" {
		t.Errorf("%q, %v", b, err)
	}
}

func errString(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

package memnet

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func connect(t *testing.T) (client, server net.Conn) {
	t.Helper()
	var n Network
	l, err := n.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if client, err = n.Dial(t.Context(), l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if server, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	return client, server
}

func wantErr(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("got error %v, want %v", err, want)
	}
}

func TestAddresses(t *testing.T) {
	var n Network
	_, err := n.Dial(t.Context(), "127.0.0.1:7001")
	wantErr(t, err, syscall.ECONNREFUSED)
	l, err := n.Listen(":7001")
	wantErr(t, err, nil)
	_, err = n.Listen("127.0.0.1:7001")
	wantErr(t, err, syscall.EADDRINUSE)
	unaccepted, err := n.Dial(t.Context(), "localhost:7001")
	wantErr(t, err, nil)

	l.Close()
	_, err = l.Accept()
	wantErr(t, err, net.ErrClosed)
	_, err = unaccepted.Read(make([]byte, 1))
	wantErr(t, err, io.EOF)
	_, err = n.Listen("127.0.0.1:7001")
	wantErr(t, err, nil)
}

func TestFullBacklogBlocksDial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n Network
		n.Listen(":7001")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		for range backlog {
			_, err := n.Dial(ctx, ":7001")
			wantErr(t, err, nil)
		}
		_, err := n.Dial(ctx, ":7001")
		wantErr(t, err, context.DeadlineExceeded)
	})
}

func TestConcurrentWritesDoNotInterleave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := connect(t)
		first, second := bytes.Repeat([]byte("a"), BufferBytes+1), []byte("b")
		go client.Write(first)
		synctest.Wait()
		go func() {
			client.Write(second)
			client.Close()
		}()
		synctest.Wait()
		if got, err := io.ReadAll(server); err != nil || !bytes.Equal(got, append(first, second...)) {
			t.Errorf("read %d bytes with error %v, want both writes in order", len(got), err)
		}
	})
}

func TestDeadlines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, _ := connect(t)
		client.SetWriteDeadline(time.Now().Add(time.Second))
		n, err := client.Write(make([]byte, BufferBytes+1))
		wantErr(t, err, os.ErrDeadlineExceeded)
		if n != BufferBytes {
			t.Errorf("wrote %d bytes, want %d", n, BufferBytes)
		}
		time.AfterFunc(time.Second, func() { client.SetReadDeadline(time.Now().Add(time.Second)) })
		_, err = client.Read(make([]byte, 1))
		wantErr(t, err, os.ErrDeadlineExceeded)
	})
}

func TestClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := connect(t)
		client.(*conn).CloseWrite()
		_, err := server.Read(make([]byte, 1))
		wantErr(t, err, io.EOF)
		_, err = server.Write([]byte("a"))
		wantErr(t, err, nil)

		time.AfterFunc(time.Second, func() { client.Close() })
		n, err := io.ReadFull(client, make([]byte, 2))
		wantErr(t, err, net.ErrClosed)
		if n != 1 {
			t.Errorf("read %d bytes after the half-close, want 1", n)
		}
		_, err = server.Write([]byte("a"))
		wantErr(t, err, nil)
		_, err = server.Write([]byte("a"))
		wantErr(t, err, syscall.EPIPE)
	})
}

func TestAcceptDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n Network
		l, _ := n.Listen(":7001")
		time.AfterFunc(time.Second, func() { l.(*listener).SetDeadline(time.Now().Add(time.Second)) })
		_, err := l.Accept()
		wantErr(t, err, os.ErrDeadlineExceeded)
	})
}

func TestUnixSockets(t *testing.T) {
	var n Network
	t.Chdir(t.TempDir())
	const path = "./s"
	_, err := n.Dial(t.Context(), path)
	wantErr(t, err, syscall.ENOENT)
	first, err := n.ListenUnix(path)
	wantErr(t, err, nil)
	_, err = n.ListenUnix(path)
	wantErr(t, err, syscall.EADDRINUSE)
	_, err = new(Network).Dial(t.Context(), path)
	wantErr(t, err, syscall.ECONNREFUSED)

	wantErr(t, os.Remove(path), nil)
	second, err := n.ListenUnix(path)
	wantErr(t, err, nil)
	first.Close()
	nc, err := n.Dial(t.Context(), path)
	if err != nil || nc.RemoteAddr().Network() != "unix" {
		t.Fatalf("after the replaced listener was closed: got %v, %v", nc, err)
	}
	second.Close()
	_, err = os.Stat(path)
	wantErr(t, err, os.ErrNotExist)
}

package tlsprobe

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/server"
	"github.com/distcache/distcache/wire/store"
)

// serve runs a distcache server on l until the test ends, and returns its HOST:PORT.
func serve(t *testing.T, l net.Listener) string {
	t.Helper()
	s, err := server.New(server.Config{Store: store.NewMemory(10)})
	testutil.OK(t, err)
	ended := make(chan error, 1)
	go func() { ended <- s.Serve(l) }()
	t.Cleanup(func() {
		testutil.OK(t, s.Shutdown(context.Background()))
		testutil.OK(t, <-ended)
	})
	return l.Addr().String()
}

func TestExplain(t *testing.T) { testutil.Bubble(t, testExplain) }

func testExplain(t *testing.T) {
	dir := t.TempDir()
	testutil.OK(t, tlsconf.InitCA(dir, "test", time.Now()))
	made, err := tlsconf.NewCert(dir, tlsconf.Request{Role: tlsconf.Node, Name: "n1", Hosts: []string{"127.0.0.1"},
		Life: time.Hour}, time.Now())
	testutil.OK(t, err)
	source, err := tlsconf.Load(tlsconf.Dir(made), nil)
	testutil.OK(t, err)
	config := source.Server(tlsconf.ServerOptions{Roles: []tlsconf.Role{tlsconf.Client}})
	secure, err := testutil.Address(t, "TLS:127.0.0.1:0").WithTLS(&wire.TLS{Config: config}).Listen(t.Context())
	testutil.OK(t, err)
	withTLS, plain := serve(t, secure), serve(t, testutil.Listen(t, "tcp"))
	webListener, webServer := testutil.Listen(t, "tcp"), new(http.Server)
	go webServer.Serve(webListener)
	defer webServer.Close()
	web := webListener.Addr().String()
	gone := testutil.Listen(t, "tcp")
	nobody := gone.Addr().String()
	gone.Close()

	for _, test := range []struct {
		at   string
		err  error
		says string // says is the expected explanation, or empty if the error must be unchanged.
	}{
		{"IP:" + withTLS, io.EOF, "the server speaks TLS: its address is TLS:" + withTLS},
		{"TLS:" + plain, syscall.ECONNRESET, "the server does not speak TLS: its address is IP:" + plain},
		{"TLS:" + web, io.EOF, "the server does not speak TLS: its address is IP:" + web},
		{"IP:" + plain, io.EOF, ""},
		{"TLS:" + withTLS, io.EOF, ""},
		{"IP:" + nobody, io.EOF, ""},
		{"TLS:" + nobody, io.EOF, ""},
		{"IP:" + withTLS, errors.New("something else"), ""},
	} {
		got := Explain(t.Context(), testutil.Address(t, test.at), test.err)
		if !errors.Is(got, test.err) {
			t.Errorf("%s: %v does not wrap %v", test.at, got, test.err)
		}
		if test.says == "" && got != test.err || !strings.HasSuffix(got.Error(), test.says) {
			t.Errorf("%s: got %v, want the explanation %q", test.at, got, test.says)
		}
	}
}

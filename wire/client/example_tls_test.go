package client_test

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/distcache/distcache/wire/client"
)

// shareSessions configures a TLS server to store its sessions in cache for the given lifetime. The ticket sent to a
// client then contains only a random session ID.
func shareSessions(config *tls.Config, cache *client.Client, lifetime time.Duration) {
	config.WrapSession = func(_ tls.ConnectionState, session *tls.SessionState) ([]byte, error) {
		data, err := session.Bytes()
		if err != nil {
			return nil, err
		}
		id := make([]byte, 32)
		rand.Read(id)
		// If the cache is down, the handshake still succeeds, but the ticket cannot resume the session.
		if err := cache.Add(context.Background(), id, data, lifetime); err != nil {
			log.Println("session not shared:", err)
		}
		return id, nil
	}
	config.UnwrapSession = func(id []byte, _ tls.ConnectionState) (*tls.SessionState, error) {
		data, err := cache.Get(context.Background(), id)
		if err != nil {
			return nil, nil // fall back to a full handshake
		}
		session, err := tls.ParseSessionState(data)
		if err != nil {
			return nil, nil
		}
		return session, nil
	}
}

// This example runs two HTTPS servers that resume each other's TLS sessions through the cache.
func Example_tlsSessions() {
	address, stop := serve()
	defer stop()
	cache, err := client.New(address)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer cache.Close()

	visitor := &tls.Config{ServerName: "example.com", ClientSessionCache: tls.NewLRUClientSessionCache(0)}
	for range 2 {
		web := httptest.NewUnstartedServer(http.NotFoundHandler())
		web.TLS = new(tls.Config)
		shareSessions(web.TLS, cache, time.Hour)
		web.StartTLS()
		defer web.Close()

		transport := web.Client().Transport.(*http.Transport)
		visitor.RootCAs = transport.TLSClientConfig.RootCAs
		transport.TLSClientConfig = visitor
		response, err := web.Client().Get(web.URL)
		if err != nil {
			fmt.Println(err)
			return
		}
		response.Body.Close()
		fmt.Println("resumed:", response.TLS.DidResume)
	}

	// Output:
	// resumed: false
	// resumed: true
}

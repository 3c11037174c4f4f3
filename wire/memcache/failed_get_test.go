package memcache_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/fronttest"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/memcache"
	"github.com/distcache/distcache/wire/store"
)

// getK returns a binary GETK request for a key of one byte.
func getK(key string) string {
	return "\x80\x0c\x00\x01\x00\x00\x00\x00\x00\x00\x00\x01" + strings.Repeat("\x00", 12) + key
}

// getKMiss returns the response to getK(key) if the key does not exist.
func getKMiss(key string) string {
	return "\x81\x0c\x00\x01\x00\x00\x00\x01\x00\x00\x00\x01" + strings.Repeat("\x00", 12) + key
}

// TestFailedGetKCloses checks that a failed GETK closes the connection after the responses to all earlier requests. No
// later response may be sent, because the client would take it for the response to the GETK.
func TestFailedGetKCloses(t *testing.T) {
	noop := "\x80\x0a" + strings.Repeat("\x00", 22)
	noopResponse := "\x81" + noop[1:]
	for name, failure := range map[string]error{
		"outage":    wire.Disconnected,
		"no memory": store.ErrFull,
		"timeout":   context.DeadlineExceeded,
	} {
		t.Run(name, func(t *testing.T) {
			fronttest.SlowlyInBubble(t, func(t *testing.T, s *fronttest.Slow, as store.Records) {
				cfg := memcache.Config{Store: as}
				cfg.RequestTimeout = time.Second
				_, addr := start(t, cfg)
				p := fronttest.Dial(t, addr)
				p.Send(getK("a") + noop + getK("b") + noop + getK("c"))
				s.WantInOrder(t, "a")
				if failure != context.DeadlineExceeded {
					s.Next(1)["b"].End <- failure
				}
				p.Want(getKMiss("a") + noopResponse)
				if rest := p.Rest(); rest != "" {
					t.Errorf("got %q, want the end of the connection", rest)
				}
			})
		})
	}
}

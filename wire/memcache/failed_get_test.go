package memcache_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/fronttest"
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
			fronttest.Slowly(t, func(t *testing.T, s *fronttest.Slow, as store.Records) {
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

// TestFailureAmongSeveral checks that if one key of a multi-key get fails, an error replaces END. If the response has
// values, the connection must then close, without executing the next request.
func TestFailureAmongSeveral(t *testing.T) {
	const value, failure = "VALUE a 0 1\r\nA\r\n", "SERVER_ERROR temporary failure\r\n"
	for _, c := range []struct{ keys, want string }{
		{"a fails missing", value + failure},
		{"missing fails a", value + failure},
		{"missing fails missing", failure + "VERSION 1.6.18\r\n"},
	} {
		t.Run(c.keys, func(t *testing.T) {
			fronttest.Slowly(t, func(t *testing.T, s *fronttest.Slow, as store.Records) {
				_, addr := start(t, memcache.Config{Store: as})
				p := fronttest.Dial(t, addr)
				p.Send("set a 0 0 1\r\nA\r\nget a a\r\n") // The values of an earlier get must not count.
				s.WantInOrder(t, "a", "a", "a")
				p.Want("STORED\r\n" + value + value + "END\r\n")

				p.Send("get " + c.keys + "\r\nversion\r\nquit\r\n")
				for key := range strings.FieldsSeq(c.keys) {
					if key == "fails" {
						s.Next(1)[key].End <- wire.Disconnected
					} else {
						s.WantInOrder(t, key)
					}
				}
				if got := p.Rest(); got != c.want {
					t.Errorf("got %q, want %q", got, c.want)
				}
			})
		})
	}
}

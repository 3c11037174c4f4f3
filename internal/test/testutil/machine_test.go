package testutil

import (
	"errors"
	"net"
	"os"
	"syscall"
	"testing"

	"github.com/distcache/distcache/internal/base/system"
	"github.com/distcache/distcache/internal/test/memnet"
)

func TestBubbleHasItsOwnNetworkWithAnyT(outer *testing.T) {
	for range 2 {
		SerialBubble(outer, func(t *testing.T) {
			if _, ok := NetworkOf(outer).(*memnet.Network); !ok || NetworkOf(outer) != NetworkOf(t) {
				t.Fatalf("got the network %T", NetworkOf(outer))
			}
			at := Address(t, "IP:localhost:9001")
			if _, err := at.Dial(t.Context()); !errors.Is(err, syscall.ECONNREFUSED) {
				t.Fatalf("before Listen: got %v", err)
			}
			_, err := at.Listen(t.Context()) // The listener stays open, and must not disturb the next bubble.
			OK(t, err)
			Dial(t, "tcp", "127.0.0.1:9001")
		})
	}
	if _, ok := system.Current().(system.Real); !ok {
		outer.Errorf("outside a bubble: got the machine %T", system.Current())
	}
}

func TestProductCodeReachesUnixSocketInBubble(t *testing.T) {
	Bubble(t, func(t *testing.T) {
		nc, err := At(t, Listen(t, "unix")).Dial(t.Context())
		OK(t, err)
		if _, isReal := nc.(*net.UnixConn); isReal || nc.RemoteAddr().Network() != "unix" {
			t.Errorf("got a %T to %v", nc, nc.RemoteAddr())
		}
	})
}

func TestSignal(t *testing.T) {
	Bubble(t, func(t *testing.T) {
		hangups, others := make(chan os.Signal, 1), make(chan os.Signal, 1)
		system.Current().Notify(hangups, syscall.SIGHUP)
		system.Current().Notify(others, syscall.SIGUSR1)
		system.Current().Notify(others, syscall.SIGHUP)()
		Signal(t, syscall.SIGHUP)
		if len(hangups) != 1 || len(others) != 0 {
			t.Errorf("got %d and %d signals, want 1 and 0", len(hangups), len(others))
		}
	})
}

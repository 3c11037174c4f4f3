package memcache_test

import (
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/memcache"
	"github.com/distcache/distcache/wire/store"
)

// TestUnready checks that the version command, which clients and load balancers use as a health check, fails while the
// store is unavailable.
func TestUnready(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		m := store.NewMemory(0)
		defer m.Close()
		s := &fronttest.Unready{Records: m}
		_, addr := start(t, memcache.Config{Store: s})
		text, binary := fronttest.Dial(t, addr), fronttest.Dial(t, addr)
		ask := func(want string, status byte) {
			t.Helper()
			text.Send("version\r\n")
			text.Want(want)
			binary.Send(fronttest.Binary{}.Request("0b"))
			head := make([]byte, 24)
			if _, err := binary.Read(head); err != nil || head[7] != status {
				t.Errorf("binary version: got header %x, %v; want status %#x", head, err, status)
			}
			binary.Read(make([]byte, head[11]))
		}
		ask("VERSION 1.6.18\r\n", 0)
		s.Why = store.ErrDown
		ask("SERVER_ERROR temporary failure\r\n", 0x01)
		s.Why = nil
		ask("VERSION 1.6.18\r\n", 0)
	})
}

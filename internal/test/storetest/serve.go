package storetest

import (
	"testing"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/server"
	"github.com/distcache/distcache/wire/store"
)

// NewMemory returns an empty store without limits, which is closed when the test ends.
func NewMemory(t *testing.T) *store.Memory {
	m := store.NewMemory(0)
	t.Cleanup(func() { _ = m.Close() })
	return m
}

// Serve runs a server for backend until the test ends or stop is called. The last argument is the listen address as
// HOST:PORT, or "" for a free port.
func Serve(t *testing.T, backend store.Store, at string) (address wire.Address, stop func()) {
	t.Helper()
	if at == "" {
		free, err := procs.FreeAddresses(1) // the port stays reserved while the server is stopped
		testutil.OK(t, err)
		at = free[0]
	}
	s, err := server.New(server.Config{Store: backend})
	testutil.OK(t, err)
	l := testutil.Listen(t, "tcp", at)
	testutil.Serve(t, l, s)
	return testutil.At(t, l), func() { _ = s.Close() }
}

package server_test

import (
	"testing"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/testsite"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	wireclient "github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/server"
)

// Many proxies that restart together exceed the rate of registrations. "dc_admin check" must not blame a full store.
func TestRefusedRegistrationIsNoFullStore(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := testsite.Start(t, 1)
		e := s.Direct("web")
		conn := wireclient.NewConn(e.Dial(e.Wire), wireclient.ConnConfig{})
		defer conn.Close()
		testutil.OK(t, conn.Learn(s.Context()))
		for status := wire.OK; status != wire.Full; {
			response, err := conn.Do(s.Context(), codec.OpRegister, nil)
			testutil.OK(t, err)
			status = wire.Status(response[0])
		}
		if n := e.Wire.(*server.Server).Stats().Full; n != 0 {
			t.Errorf("%d writes count as refused by a full store, want none", n)
		}
	})
}

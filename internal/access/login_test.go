package access_test

import (
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp"
)

func TestEveryFailedLoginEndsTheEarlierOne(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newRuledSite(t, 1)
		shop := configured(s, (*site).passwordAtNode, "shop", func(cfg *resp.Config) { cfg.MaxValue = 1024 })
		with, large := " AUTH shop "+passwordOf("shop"), strings.Repeat("x", 2000)
		malformed := []string{"AUTH", "AUTH a b c", "HELLO 4" + with, "HELLO" + with, "HELLO 2 AUTH blog",
			"HELLO 2" + with + " other", "AUTH " + large, "HELLO 2 AUTH blog " + large}
		for _, login := range append(malformed, "HELLO 2"+with+" SETNAME a~b") {
			c := shop.Connect()
			c.Send("SET k v", login, "GET k", auth("shop"), "GET k")
			expect(t, "the command before "+login, c.Receive(), "OK")
			if got := c.Receive(); !fronttest.Failed(got) {
				t.Errorf("%.80s: got %q, want an error", login, got)
			}
			for _, want := range []string{noAuth, "OK", "v"} {
				expect(t, "after "+login, c.Receive(), want)
			}
		}
		for _, login := range malformed {
			for _, state := range []string{"MULTI", "WATCH k", "SUBSCRIBE shop:a"} {
				c := shop.Connect(state)
				c.Do(login)
				expect(t, state+", after "+login, c.Receive(), closed)
			}
		}

		// These commands fail too, but none of them is a failure to log in.
		c := shop.Connect()
		for _, command := range []string{"HELLO 4", "HELLO 2 SETNAME a~b", "GET AUTH k", "RESET AUTH"} {
			c.Do(command)
			c.Want("GET k", "v")
		}
		c.Must("SUBSCRIBE shop:a")
		c.Want(auth("shop"), "-ERR Can't execute")
		c.Must("UNSUBSCRIBE", "GET k")
	})
}

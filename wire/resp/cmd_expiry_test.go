package resp_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
)

// A wideRemote is a store with latency that accepts wide requests.
type wideRemote struct{ *fronttest.Remote }

func (wideRemote) CheckWide(context.Context) error { return nil }

// TestExpiryAsGiven checks that PEXPIRETIME returns the Unix time that a command set, although writes take a while, and
// that later writes which keep the TTL keep that time.
func TestExpiryAsGiven(t *testing.T) {
	for _, commands := range []string{
		"SET k v PXAT @",
		"SET k v; PEXPIREAT k @",
		"SET k v EX 5; GETEX k PXAT @",
		"SET k v PXAT @; SET k w KEEPTTL; APPEND k x",
		"HSET k f v; PEXPIREAT k @; HSET k g w",
	} {
		testutil.RunBubble(t, commands, func(t *testing.T) {
			s := fronttest.NewRemote(t)
			s.Before = func(bool) error {
				time.Sleep(30 * time.Millisecond)
				return nil
			}
			c := serveInBubble(t, wideRemote{s})()
			at := fmt.Sprint(time.Now().UnixMilli() + 100_000)
			for command := range strings.SplitSeq(strings.ReplaceAll(commands, "@", at), "; ") {
				c.Send(command + "\r\n")
				if strings.HasPrefix(c.Line(), "$") {
					c.Line()
				}
			}
			c.Send("PEXPIRETIME k\r\nPEXPIRE k 7000\r\nPEXPIRETIME k\r\n")
			c.Want(":" + at + "\r\n:1\r\n")
			if got := c.Line(); strings.Contains(got, at) {
				t.Error("PEXPIRETIME returns the old time after PEXPIRE")
			}
		})
	}
}

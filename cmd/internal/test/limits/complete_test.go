package limits

import (
	"encoding/binary"
	"io"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/memcache"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

func wantCases(t *testing.T, loads []load, commands []string) {
	t.Helper()
	for _, name := range commands {
		if !slices.ContainsFunc(loads, func(l load) bool { return slices.Contains(l.commands, name) }) {
			t.Errorf("%s has no case: add its largest input to this package, and run make limits", name)
		}
	}
}

func TestEveryRedisCommandHasACase(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		m := store.NewMemory(0)
		defer m.Close()
		s, err := resp.New(resp.Config{Store: m})
		testutil.OK(t, err)
		l := testutil.Listen(t, "unix")
		testutil.Serve(t, l, s)
		c := fronttest.Dial(t, l.Addr().String())
		c.Send("ACL CAT all\r\n") // List all Redis commands, including subcommands.
		n, err := strconv.Atoi(c.Line()[1:])
		testutil.OK(t, err)
		commands := make([]string, n)
		for i := range commands {
			c.Line()
			commands[i] = c.Line()
		}
		if !slices.Contains(commands, "xinfo|stream") {
			t.Fatalf("the command list is incomplete: %v", commands)
		}
		// HELP takes no arguments, and has a constant reply.
		commands = slices.DeleteFunc(commands, func(name string) bool { return strings.HasSuffix(name, "|help") })
		wantCases(t, redisLoads(), commands)
	})
}

func TestEveryMemcachedCommandHasACase(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		m := store.NewMemory(0)
		defer m.Close()
		s, err := memcache.New(memcache.Config{Store: m})
		testutil.OK(t, err)
		l := testutil.Listen(t, "unix")
		testutil.Serve(t, l, s)
		var commands []string
		stats := s.Stats()
		stats.Each(func(command string, _ wire.Status, _ uint64) { commands = append(commands, command) })
		commands = slices.Compact(commands)
		for letter := 'a'; letter <= 'z'; letter++ {
			name, text := "m"+string(letter), fronttest.Dial(t, l.Addr().String())
			if text.Send(name + "\r\n"); text.Line() != "ERROR" && name != "mn" {
				commands = append(commands, name)
			}
		}
		const quit, quitQuietly, unknownCommand = 0x07, 0x17, 0x81
		for opcode := range 256 {
			if opcode == quit || opcode == quitQuietly || opcode == opNoop {
				continue
			}
			c := fronttest.Dial(t, l.Addr().String())
			c.Send(binaryRequest(byte(opcode), 0, "", 0) + binaryRequest(opNoop, 0, "", 0))
			var header [24]byte
			_, err := io.ReadFull(c, header[:])
			testutil.OK(t, err)
			if c.Close(); binary.BigEndian.Uint16(header[6:]) != unknownCommand {
				commands = append(commands, opcodeName(byte(opcode)))
			}
		}
		wantCases(t, memcachedLoads(), commands)
	})
}

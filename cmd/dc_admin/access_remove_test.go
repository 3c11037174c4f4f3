package main

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/cmd/internal/test/adminsite"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

func TestAccessRemoveSaysWhatRemains(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startAccessSite(t)
		s.record("add shop DIR/shop.pw -cache 1MiB", "add blog DIR/blog.pw -cache 1MiB", "allow reports -read-db 3,6",
			"allow proxy1 -serves shop", "allow proxy2 -sessions -serves shop,blog,wiki-*", "allow proxy3 -serves *")
		s.Store("k", 1, 3, 4, 6)
		s.transcript.Reset()
		s.record("remove shop", "allow proxy1 -all=false", "remove shop -erase -yes", "remove blog -erase",
			"remove blog -erase -yes")
		testutil.Golden(t, "access-remove.golden", s.transcript.String())
		if got := s.WithKeys(); !slices.Equal(got, []int{1, 3, 6}) {
			t.Errorf("the databases %v hold keys", got)
		}
	})
}

// A lateAnswer calls meanwhile before it agrees.
type lateAnswer struct{ meanwhile func() }

func (a lateAnswer) Read(p []byte) (int, error) {
	a.meanwhile()
	return copy(p, "y\n"), io.EOF
}

func TestAccessEraseAsksOnATerminal(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startAccessSite(t)
		s.record("add shop DIR/shop.pw")
		s.Store("k", 1, 3, 9)
		const question = "deletes shop, with 2 keys in databases 1, 2, 3. Continue?"
		for _, answer := range []string{"n\n", ""} {
			s.answer = strings.NewReader(answer)
			s.want("remove shop -erase", 1, question)
		}
		rule := s.Policy().Rules["shop"]
		s.answer = lateAnswer{func() { s.Allow("shop", adminsite.Writing(1, 9)) }}
		s.want("remove shop -erase", 1, "database 9 would be erased too")
		s.wantLogin("shop", "shop.pw")

		s.Allow("shop", rule)
		s.answer = strings.NewReader("y\n")
		s.want("remove shop -erase", 0, question)
		if got := s.WithKeys(); !slices.Equal(got, []int{9}) {
			t.Errorf("the databases %v hold keys", got)
		}
	})
}

func TestInterruptedAccessEraseCanBeRepeated(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startAccessSite(t)
		s.record("add shop DIR/shop.pw")
		s.Store("k", 1)
		const advice = "Repeat the command to finish it"
		s.BeforeCommit = func() error { return wire.Disconnected }
		s.want("remove shop -erase -yes", 1, advice)
		s.interruptBeforeCommit("remove shop -erase -yes", wire.Disconnected, advice)
		s.want("remove shop -erase -yes", 0, "Erased database 1, which had 1 key")
	})
}

package access_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/protocol/stagedcommit"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// publisher is a rule that allows channels, but no database.
var publisher = access.Rule{Write: access.Grant{Channels: []string{"blog:"}}}

// TestLargeTransactionWithMessages checks that a transaction above 4 MiB needs no more rights than a small one.
func TestLargeTransactionWithMessages(t *testing.T) {
	testutil.Large(t)
	eachRoute(t, func(t *testing.T, via route) {
		s := newRuledSite(t, 1)
		s.Allow("publisher", publisher)
		transaction := func(first, repeated string) []string {
			large := repeated + " " + strings.Repeat("x", wire.MaxChange/4)
			return []string{"MULTI", first, large, strings.Replace(large, ":a", ":b", 1),
				strings.Replace(large, ":a", ":c", 1), strings.Replace(large, ":a", ":d", 1), "exec"}
		}
		via(s, "blog").Connect("SELECT 3").Must(transaction("PUBLISH blog:news refresh", "SET blog:a")...)
		via(s, "publisher").Connect().Must(transaction("SPUBLISH blog:news refresh", "PUBLISH blog:a")...)
		s.wantNoRefusals()
	})
}

// TestPiecesOpenNoDatabase checks what a client without a database can do with the pieces that it may stage.
func TestPiecesOpenNoDatabase(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newRuledSite(t, 1)
		s.Allow("publisher", publisher)
		publishing, reading := s.proxied("publisher").Proxy, s.proxied("reader").Proxy
		stage := stagedcommit.Stage(stagedcommit.MessagesDB, time.Minute)
		message := wire.Part{Do: wire.DoPublish, Key: []byte("blog:news")}
		version, err := publishing.Commit(s.Context(), []wire.Part{stage, message})
		testutil.OK(t, err)

		another := stagedcommit.Stage(stagedcommit.MessagesDB, time.Minute)
		for title, parts := range map[string][]wire.Part{
			"a staged record":         {another, {Do: wire.DoStore, Key: []byte("k")}},
			"a staged deletion":       {another, {Do: wire.DoErase, Key: []byte("k")}},
			"another channel":         {another, {Do: wire.DoPublish, Key: []byte("shop:news")}},
			"another database":        {stagedcommit.Stage(1, time.Minute), message},
			"a record over its piece": {message, stage},
		} {
			if _, err := publishing.Commit(s.Context(), slices.Clone(parts)); err != wire.Denied {
				t.Errorf("%s: got %v, want %v", title, err, wire.Denied)
			}
		}
		discard := []wire.Part{stagedcommit.Discard(&stage)}
		if _, err := reading.Commit(s.Context(), discard); err != wire.Denied {
			t.Errorf("a client that may not publish got %v, want %v", err, wire.Denied)
		}
		_, err = publishing.Commit(s.Context(), []wire.Part{stagedcommit.Apply(&stage, version)})
		testutil.OK(t, err)
		_, err = publishing.Commit(s.Context(), discard)
		testutil.OK(t, err)
	})
}

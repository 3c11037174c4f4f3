package memcache_test

import (
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// TestVivifyHasOneWinner checks that one of several clients on different servers is told to compute a missing value,
// and one more when the placeholder has expired.
func TestVivifyHasOneWinner(t *testing.T) {
	eachDatabase(t, func(t *testing.T, db uint8) {
		s := fronttest.NewRemote(t)
		clients := []fronttest.Client{connect(t, s, db), connect(t, s, db), connect(t, s, db), connect(t, s, db)}
		for range 2 {
			for _, c := range clients {
				c.Send("mg page N2\r\n")
			}
			got := map[string]int{}
			for _, c := range clients {
				got[c.Line()]++
			}
			if want := map[string]int{"HD W": 1, "HD Z": 3}; !maps.Equal(got, want) {
				t.Fatalf("got the responses %v, want %v", got, want)
			}
			synctest.Sleep(3 * time.Second)
		}
	})
}

func TestVivifyLeavesCollections(t *testing.T) {
	eachDatabase(t, func(t *testing.T, db uint8) {
		s := fronttest.NewRemote(t)
		_, err := s.Keyspace.Commit(t.Context(), []wire.Part{{Do: wire.DoStore, DB: db, Key: []byte("jobs"),
			Record: wire.Record{Type: wire.TypeList}}})
		testutil.OK(t, err)
		c := connect(t, s, db)
		c.Send("mg jobs N30\r\nmg jobs N30 T30\r\nms jobs 1 MA N30\r\nx\r\n")
		c.Want("EN\r\nEN\r\nNS\r\n")
	})
}

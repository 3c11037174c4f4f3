package resp_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/testsite"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

const noSuchDB = "-ERR DB index is out of range"

func TestHighDatabases(t *testing.T) {
	testsite.EachRoute(t, func(t *testing.T, via testsite.Route) {
		e := via(testsite.Start(t, 1), "")
		c, subscriber := e.Connect("SET k 0"), e.Connect("SUBSCRIBE __keyspace@20__:k")
		c.Must("SELECT 20", "SET k 20", "COPY k k DB 63", "SELECT 63")
		c.Want("GET k", "20")
		c.Want("SELECT 64", noSuchDB)
		c.Want("EVAL return~redis.pcall('select',64) 0", noSuchDB)
		c.Want("CONFIG GET databases", "[databases 64]")
		if got, want := subscriber.Receive(), "[message __keyspace@20__:k set]"; got != want {
			t.Errorf("the subscriber got %q, want %q", got, want)
		}
		c.Must("FLUSHALL")
		c.Want("DBSIZE", "0")
	})
}

// TestSelectInAnOutage checks that no client is left in database 0 only because the number of databases is unknown.
func TestSelectInAnOutage(t *testing.T) {
	testsite.EachRoute(t, func(t *testing.T, via testsite.Route) {
		s := testsite.Start(t, 3)
		n := s.Followers()[0]
		e := via(s, "", n)
		e.Connect("SET k other")
		n.Isolate()
		synctest.Sleep(5 * time.Second)
		c := e.Connect("SELECT 20")
		n.Heal()
		testutil.Eventually(t, "the outage is over", func() bool { return e.Connect().Do("GET k") == "other" })
		c.Want("EXISTS k", "0")
	})
}

// A customStore hides the store that it uses. It fails the test if it gets a read of a database that it lacks.
type customStore struct {
	store.Wide
	t         *testing.T
	databases int
}

func (customStore) Unwrap() store.Store { return nil }

func (s customStore) Read(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
	for _, n := range names {
		if int(codec.OwnerDB(n.DB)) >= s.databases {
			s.t.Errorf("a store with %d databases got a read of database %d", s.databases, n.DB)
		}
	}
	return s.Wide.Read(ctx, names, how)
}

type countingStore struct{ customStore }

func (s countingStore) CountDatabases(context.Context) (int, error) { return s.databases, nil }

func TestDatabasesOfACustomStore(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s, memory := testsite.Start(t, 1), store.NewMemory(0)
		defer memory.Close()
		for last, on := range map[int]store.Records{
			15: customStore{memory, t, 16},
			39: countingStore{customStore{memory, t, 40}},
			63: memory,
		} {
			c := s.At("", on).Connect(fmt.Sprint("SELECT ", last), "SET k v")
			c.Want(fmt.Sprint("SELECT ", last+1), noSuchDB)
			c.Want(fmt.Sprint("MOVE k ", last+1), noSuchDB)
			c.Must("FLUSHALL")
			c.Want("EXISTS k", "0")
		}
	})
}

package keyspace_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/engine/keyspace"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testsite"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

func TestLoadAllIsOneRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, s := newEngine(t)
		put(t, s.Keyspace, "a", "1")
		put(t, s.Keyspace, "b", "2")
		lease := budget.NewPool(64 << 20).Lease()
		for keys, want := range map[string]string{"b none a": "2,,1,", "a b a none b": "1,2,1,,2,"} {
			s.reads.Store(0)
			records, err := e.LoadAll(t.Context(), nil, names(keys), &lease)
			got := ""
			for _, r := range records {
				got += string(r.Value) + ","
			}
			if err != nil || got != want || s.reads.Load() != 1 {
				t.Errorf("%s: got %q, %v in %d reads; want %q", keys, got, err, s.reads.Load(), want)
			}
		}
		if _, err := e.LoadAll(t.Context(), nil, []store.Name{name("")}, &lease); err != keyspace.ErrUnsupported {
			t.Errorf("an empty key: got %v", err)
		}
	})
}

// TestRepeatedValueIsLimited checks that a value is fetched once, and that its repetitions are no larger than a
// response of the store.
func TestRepeatedValueIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		remote := fronttest.NewRemote(t)
		meter := fronttest.MeterReads(remote)
		const size = store.MaxRead/4 + 1
		put(t, meter, "a", strings.Repeat("v", size))
		lease := budget.NewPool(64 << 20).Lease()
		records, err := keyspace.New(remote, 64<<20, nil).LoadFirst(t.Context(), nil, names("a a a a a a"), &lease)
		if err != nil || len(records) != 4 || meter.Bytes.Load() != size {
			t.Errorf("got %d records, %v, after reading %d bytes", len(records), err, meter.Bytes.Load())
		}
	})
}

func TestPipelineOfGetsIsOneRead(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		remote := fronttest.NewRemote(t)
		server, err := resp.New(resp.Config{Store: remote})
		testutil.OK(t, err)
		c := fronttest.Host(t, server)()
		c.Send("SET a 12\r\nRPUSH list x\r\n")
		c.Want("+OK\r\n:1\r\n")
		remote.Requests.Store(0)
		c.Send("GET a\r\nGET none\r\nSTRLEN a\r\nGET list\r\nGET a\r\n")
		c.Want("$2\r\n12\r\n$-1\r\n:2\r\n-WRONGTYPE Operation against a key holding the wrong kind of value\r\n" +
			"$2\r\n12\r\n")
		if n := remote.Requests.Load(); n != 1 {
			t.Errorf("got %d requests, want 1", n)
		}
	})
}

// TestSharedReadsKeepDatabasesApart has applications read keys of the same names at the same instant, so that their
// reads share requests. Each must get its own values, and be refused the other's.
func TestSharedReadsKeepDatabasesApart(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := testsite.StartWithRules(t, 3)
		databases := map[string][2]int{"shop": {1, 3}, "blog": {3, 1}} // its own, and the other's
		var readers sync.WaitGroup
		for application, db := range databases {
			for _, e := range []testsite.Endpoint{s.Direct(application, s.Leader()), s.Proxied(application)} {
				own := fmt.Sprint("SELECT ", db[0])
				e.Connect(own, "SET string "+application, "HSET hash field "+application)
				for _, command := range []string{"GET string", "HGET hash field"} {
					for range 4 {
						c := e.Connect(own)
						readers.Go(func() {
							for range 20 {
								c.Want(command, application)
							}
						})
					}
				}
			}
			c := s.Proxied(application).Connect(fmt.Sprint("SELECT ", db[1]))
			readers.Go(func() {
				for _, command := range []string{"GET string", "HGET hash field", "MGET string", "SET string x"} {
					c.Want(command, fronttest.NoPerm)
				}
			})
		}
		readers.Wait()
	})
}

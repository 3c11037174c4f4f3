package proxycache

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/data/dblist"
	"github.com/distcache/distcache/internal/routing/lease"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

const (
	db       = 1
	conn     = "the active connection"
	logTime  = 1_000_000
	maxBytes = 8 << 20
	hit      = numReasons // the result of fixture.read for a hit
)

// A fixture is a cache that has just got a lease, and a server that grants every record.
type fixture struct {
	*testing.T
	*Cache
	now     time.Duration
	holder  uint64
	records map[string]wire.Record
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{T: t, Cache: New(maxBytes), holder: 1, records: map[string]wire.Record{}}
	f.SetClock(func() time.Duration { return f.now })
	f.renew()
	return f
}

func (f *fixture) renew(recalls ...lease.ID) {
	poll, _ := f.NextPoll()
	f.Apply(conn, poll, &lease.Renewal{Holder: f.holder, Databases: dblist.Of(db), Renewed: true, Recalls: recalls,
		Time: logTime + uint64(f.now.Milliseconds())})
}

func readOf(values bool, keys ...string) Read {
	r := Read{Conn: conn, Values: values}
	for _, key := range keys {
		r.Names = append(r.Names, store.Name{DB: db, Key: key})
	}
	return r
}

// respond gives the server's response to r, which has missed.
func (f *fixture) respond(m *Miss, r Read) {
	var records []wire.Record
	for _, n := range r.Names {
		record := f.records[n.Key]
		if !r.Values {
			record.Value = nil
		}
		records = append(records, record)
	}
	var g lease.Grants
	if m.WantsGrants() {
		g = lease.Grants{Holder: f.holder, Time: logTime + uint64(f.now.Milliseconds()),
			Granted: slices.Repeat([]bool{true}, len(records))}
	}
	m.Done(records, g)
}

// read makes the read r as a proxy does. It returns the reason of the miss, or hit and the records.
func (f *fixture) read(r Read) (Reason, []wire.Record) {
	before, records := f.Stats().Misses, make([]wire.Record, len(r.Names))
	m := f.Lookup(r, records)
	if m == nil {
		return hit, records
	}
	f.respond(m, r)
	for why, n := range f.Stats().Misses {
		if n != before[why] {
			return Reason(why), nil
		}
	}
	f.Fatal("the miss was not counted")
	return 0, nil
}

// want makes the read r once for each of the results.
func (f *fixture) want(r Read, results ...Reason) {
	f.Helper()
	for i, want := range results {
		if got, _ := f.read(r); got != want {
			f.Fatalf("read %d of %v: got the result %d, want %d", i+1, r.Names[0], got, want)
		}
	}
}

func TestThirdReadIsAHit(t *testing.T) {
	f := newFixture(t)
	f.records["key"] = wire.Record{Value: []byte("value"), Version: 7, Flags: 3}
	f.want(readOf(true, "key", "missing"), Cold, Cold)
	f.records["key"].Value[0] = 'X' // The cache must have its own copy.
	_, got := f.read(readOf(true, "missing", "key"))
	if len(got) != 2 || got[0].Version != 0 || string(got[1].Value) != "value" || got[1].Flags != 3 {
		t.Errorf("got %+v, want a missing record and the stored one", got)
	}
	if _, got := f.read(readOf(false, "key")); got[0].Value != nil || got[0].Version != 7 {
		t.Errorf("got %+v, want only the metadata", got)
	}
	f.want(readOf(true, "key", "other"), Cold)
	if s := f.Stats(); s.Hits != 3 || s.Misses[Cold] != 6 || s.Records != 2 {
		t.Errorf("got the statistics %+v", s)
	}
}

func TestMetadataDoNotAnswerAReadOfTheValue(t *testing.T) {
	f := newFixture(t)
	f.records["key"] = wire.Record{Value: []byte("value"), Version: 1}
	f.want(readOf(false, "key"), Cold, Cold, hit)
	f.want(readOf(true, "key"), Cold, hit)
	f.want(readOf(false, "key", "other"), Cold, Cold, hit)
	f.want(readOf(true, "key"), hit)
}

func TestOmittedValueIsNotCached(t *testing.T) {
	f := newFixture(t)
	f.records["key"] = wire.Record{Version: 1, LeftOut: true}
	f.want(readOf(true, "key"), Cold, Cold, Cold)
}

func TestExistsNeedsARecord(t *testing.T) {
	f := newFixture(t)
	f.records["key"] = wire.Record{Version: 1}
	f.want(readOf(true, "key", "missing"), Cold, Cold)
	for key, want := range map[string]bool{"key": true, "missing": false, "unknown": false} {
		if got := f.Exists(conn, store.Name{DB: db, Key: key}); got != want {
			t.Errorf("Exists(%q) = %v, want %v", key, got, want)
		}
	}
}

func TestRecallWins(t *testing.T) {
	for name, recall := range map[string]func(*fixture){
		"record":     func(f *fixture) { f.renew(lease.IDOf(db, "key")) },
		"database":   func(f *fixture) { f.renew(lease.Whole(db)) },
		"new holder": func(f *fixture) { f.holder++; f.renew(); f.holder--; f.renew() },
		"rights": func(f *fixture) {
			f.Apply(conn, Poll{}, &lease.Renewal{Holder: f.holder})
			f.renew()
		},
	} {
		t.Run(name, func(t *testing.T) {
			f, r := newFixture(t), readOf(true, "key")
			f.want(r, Cold)
			overtaken := f.Lookup(r, make([]wire.Record, 1))
			recall(f)
			if f.respond(overtaken, r); f.Peek(r, make([]wire.Record, 1)) {
				t.Fatal("the response was cached after its recall")
			}
			for range maxCredit {
				f.read(r)
			}
			f.want(r, hit)
			recall(f)
			f.want(r, Cold)
		})
	}
}

func TestOnlyOwnGrantsAreCached(t *testing.T) {
	for _, g := range []lease.Grants{{}, {Holder: 1, Granted: []bool{false}}, {Holder: 2, Granted: []bool{true}}} {
		f, r := newFixture(t), readOf(true, "key")
		f.want(r, Cold)
		f.Lookup(r, make([]wire.Record, 1)).Done(make([]wire.Record, 1), g)
		if s := f.Stats(); s.Records != 0 || s.Bytes != 0 {
			t.Errorf("after the grants %+v, the cache has %d entries", g, s.Records)
		}
	}
}

func TestExpiringRecordIsNotUsed(t *testing.T) {
	f, r := newFixture(t), readOf(true, "key")
	f.records["key"] = wire.Record{Version: 1, Timeout: lease.ExpiryMargin + 100*time.Millisecond}
	f.want(r, Cold, Cold)
	f.now += 99 * time.Millisecond
	if _, got := f.read(r); len(got) != 1 || got[0].Timeout != lease.ExpiryMargin+time.Millisecond {
		t.Errorf("got %+v, want a hit with the remaining TTL", got)
	}
	f.now += time.Millisecond
	f.want(r, Expiring)
}

func TestLargeValuesAreNotCached(t *testing.T) {
	f := newFixture(t)
	f.records["large"] = wire.Record{Version: 1, Value: make([]byte, maxBytes/valueDivisor+1)}
	f.want(readOf(true, "large"), Cold, Cold, TooLarge)
	f.want(readOf(false, "large"), hit)
	f.records["half"] = wire.Record{Version: 1, Value: make([]byte, store.MaxRead/2+1)}
	f.want(readOf(true, "half"), Cold, Cold, hit)
	f.want(readOf(true, "half", "half"), TooLarge)
}

func TestCacheStaysWithinItsSize(t *testing.T) {
	f, hot := newFixture(t), readOf(true, "hot")
	f.want(hot, Cold, Cold)
	record := wire.Record{Version: 1, Value: make([]byte, maxBytes/100)}
	for i := range 1000 {
		key := fmt.Sprint(i)
		f.records[key] = record
		f.read(readOf(true, key))
		f.read(readOf(true, key))
		f.want(hot, hit)
	}
	if s := f.Stats(); s.Bytes > maxBytes || s.Records < 80 {
		t.Errorf("the cache has %d bytes in %d entries", s.Bytes, s.Records)
	}
	if other := f.Split(); f.Stats().Bytes > maxBytes/2 || other.Stats().MaxBytes != maxBytes/2 {
		t.Errorf("after a split, the cache has %d bytes", f.Stats().Bytes)
	}
}

func TestUnusedRecordIsDropped(t *testing.T) {
	f := newFixture(t)
	f.want(readOf(true, "used", "unused"), Cold, Cold)
	f.now += lease.Retention
	f.renew()
	f.want(readOf(true, "used"), hit)
	f.now++
	if f.DropUnused(); f.Stats().Records != 1 {
		t.Errorf("the cache has %d entries, want only the used one", f.Stats().Records)
	}
}

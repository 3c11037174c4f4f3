package lease

import (
	"reflect"
	"testing"
	"time"

	"github.com/distcache/distcache/wire"
)

// TestIDsAreStable guards the hash, on which nodes and proxies of different releases must agree.
func TestIDsAreStable(t *testing.T) {
	const fnv1aOfA = 0xaf63dc4c8601ec8c
	want := ID(5<<hashBits | (fnv1aOfA^fnv1aOfA>>hashBits)&(1<<hashBits-1))
	if got := IDOf(5, "a"); got != want || IDOf(5, []byte("a")) != want {
		t.Errorf("got the ID %x, want %x", got, want)
	}
	for db := range uint8(wire.Databases) {
		if id := IDOf(db, ""); id.DB() != db || id.IsWhole() || !Whole(db).IsWhole() || Whole(db).DB() != db {
			t.Errorf("database %d has the IDs %x and %x", db, id, Whole(db))
		}
	}
}

func TestPollRoundTrip(t *testing.T) {
	want := Poll{Holder: 1, Acked: Farewell, Wait: 3 * time.Millisecond, Renew: true}
	b := want.Append(nil)
	if got, ok := ParsePoll(b); got != want || !ok {
		t.Errorf("got %+v and %v, want %+v", got, ok, want)
	}
	if _, ok := ParsePoll(b[:len(b)-1]); ok {
		t.Error("a truncated poll was accepted")
	}
	if got, _ := ParsePoll(Poll{Wait: time.Minute}.Append(nil)); got.Wait != MaxWait {
		t.Errorf("a poll may wait for %v, want at most %v", got.Wait, MaxWait)
	}
}

func TestRenewalRoundTrip(t *testing.T) {
	want := Renewal{Holder: 1, Databases: 2, Time: 3, Last: 4, Delay: 5, Penalty: 6, Renewed: true, Recalls: []ID{7, 8}}
	b := want.Append(nil)
	if got, ok := ParseRenewal(b); !reflect.DeepEqual(got, want) || !ok {
		t.Errorf("got %+v and %v, want %+v", got, ok, want)
	}
	for _, size := range []int{0, renewalSize - 8, len(b) - 1} {
		if _, ok := ParseRenewal(b[:size]); ok {
			t.Errorf("a renewal of %d bytes was accepted", size)
		}
	}
}

func TestGrantsRoundTrip(t *testing.T) {
	want := Grants{Holder: 1, Time: 2, Granted: []bool{true, false}}
	b := want.Append(nil)
	if got := ParseGrants(b, 2); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := ParseGrants(b, 3); got.Holder != 0 {
		t.Errorf("got %+v for another number of records, want no grants", got)
	}
}

package proxycache

import (
	"testing"
	"time"

	"github.com/distcache/distcache/internal/data/dblist"
	"github.com/distcache/distcache/internal/routing/lease"
)

func TestLeaseCountsFromThePoll(t *testing.T) {
	f, r := newFixture(t), readOf(true, "key")
	f.want(r, Cold, Cold, hit)
	poll, _ := f.NextPoll()
	f.now += lease.Duration - 1
	f.Apply(conn, poll, &lease.Renewal{Holder: f.holder, Databases: dblist.Of(db), Renewed: true})
	f.want(r, hit)
	f.now++
	f.want(r, NoLease)
	f.renew()
	f.want(r, hit)
}

func TestLeaseCoversOneConnectionAndHolder(t *testing.T) {
	f, r := newFixture(t), readOf(true, "key")
	f.want(r, Cold, Cold, hit)
	f.want(Read{Conn: "another connection", Names: r.Names}, NoLease)
	f.holder++
	f.Apply(conn, Poll{}, &lease.Renewal{Holder: f.holder, Databases: dblist.Of(db)})
	f.want(r, NoLease, NoLease)
}

func TestPolls(t *testing.T) {
	f := newFixture(t)
	want := func(when string, want lease.Poll, wantOK bool) Poll {
		t.Helper()
		want.Holder = f.holder
		got, ok := f.NextPoll()
		if got.Poll != want || ok != wantOK {
			t.Errorf("%s: got %+v and %v, want %+v and %v", when, got.Poll, ok, want, wantOK)
		}
		return got
	}
	want("with a new lease", lease.Poll{Wait: lease.MaxWait}, true)
	f.now += 100 * time.Millisecond
	want("after a third of the lease", lease.Poll{Renew: true, Wait: 50 * time.Millisecond}, true)
	f.now += time.Second
	poll := want("without a lease", lease.Poll{Renew: true}, true)
	f.Apply(conn, poll, &lease.Renewal{Holder: f.holder, Penalty: time.Second, Delay: time.Second})
	want("after a refusal", lease.Poll{Renew: true, Wait: lease.MaxWait}, true)
	if s := f.Stats(); s.Late != 1 || s.Delay != time.Second {
		t.Errorf("got the statistics %+v, want the penalty and the delay", s)
	}

	f.now += idleTime
	f.renew()
	want("when idle", lease.Poll{Wait: lease.MaxWait}, true)
	f.now += lease.LeaderDuration + lease.MaxWait
	want("after the last lease", lease.Poll{Wait: lease.MaxWait}, false)
	f.want(readOf(true, "key"), NoLease)
	select {
	case <-f.Used():
	default:
		t.Error("a read has not woken the idle cache")
	}
}

func TestFarewellEmptiesTheCache(t *testing.T) {
	f, r := newFixture(t), readOf(true, "key")
	f.want(r, Cold, Cold, hit)
	if p, ok := f.Farewell(); !ok || p.Holder != f.holder || p.Acked != lease.Farewell || f.Stats().Records != 0 {
		t.Errorf("got %+v and %v, with %d entries", p, ok, f.Stats().Records)
	}
	f.want(r, NoLease)
	if _, ok := f.Farewell(); ok {
		t.Error("a cache without a holder says farewell")
	}
}

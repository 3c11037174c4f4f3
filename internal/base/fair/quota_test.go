package fair

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
)

// holders creates Holders, and records their evictions.
type holders chan string

func (e holders) new(name, id string) *Holder {
	return &Holder{Name: name, Privileged: name == "admin", Evict: func() { e <- id }}
}

func (e holders) want(t *testing.T, want ...string) {
	t.Helper()
	synctest.Wait()
	var got []string
	for len(e) > 0 {
		got = append(got, <-e)
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("evicted %q, want %q", got, want)
	}
}

func TestQuotaEvictsTheNameThatHoldsTheMost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q Quota
		e := make(holders, 10)
		large, small, other := e.new("a", "large"), e.new("a", "small"), e.new("b", "other")
		if !q.Take(large, 50, 100) || !q.Take(small, 10, 100) || !q.Take(other, 30, 100) || !q.Take(nil, 10, 100) {
			t.Fatal("units within the limit were refused")
		}
		if q.Take(other, 1, 100) || q.Claim(small, 1, 100) || q.Claim(other, 30, 100) || q.Claim(nil, 1, 100) {
			t.Error("Take, the largest name, a name that would hold as much, or the server has exceeded the limit")
		}
		e.want(t)
		if !q.Claim(other, 29, 100) {
			t.Error("a name that holds less was refused")
		}
		e.want(t, "large")
		if q.Give(large, 50); q.Used() != 79 {
			t.Errorf("%d units are in use after the evicted holder has closed, want 79", q.Used())
		}
	})
}

func TestQuotaHasAReserveForAdministrators(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q Quota
		e := make(holders, 100)
		for i := range 32 {
			q.Take(e.new(fmt.Sprint(i), "client"), 1, 32)
		}
		admitted := 0
		for q.Claim(e.new("admin", "admin"), 1, 32) {
			admitted++
		}
		if admitted != 4 || q.Claim(e.new("new", "new"), 1, 32) {
			t.Errorf("the administrator got %d of 32 units, want 4, and no other name may take them", admitted)
		}
		e.want(t, "client", "client", "client", "client")
	})
}

func TestQuotaStaysWithinItsLimitAndLeaksNothing(t *testing.T) {
	const limit = 1000
	var q Quota
	var all []*Holder
	for i := range 20 {
		all = append(all, &Holder{Name: fmt.Sprint(i % 4), Privileged: i%4 == 0, Evict: func() {}})
	}
	r, taken := rand.New(rand.NewPCG(1, 2)), make(map[*Holder]int)
	for range 5000 {
		h := all[r.IntN(len(all))]
		if n := r.IntN(200); n <= taken[h] && r.IntN(2) == 0 {
			q.Give(h, n)
			taken[h] -= n
		} else if q.Claim(h, n, limit) {
			taken[h] += n
		}
		if q.Used() < 0 || q.Used() > limit {
			t.Fatalf("%d units are in use", q.Used())
		}
	}
	for h, n := range taken {
		q.Give(h, n)
	}
	if _, names := q.Held(all[0]); q.Used() != 0 || names != 0 {
		t.Errorf("%d units and %d names remain", q.Used(), names)
	}
}

func TestUnitsFollowARenamedHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var updated, given, taken Quota
		e := make(holders, 10)
		moves, a, b := e.new("a", "moves"), e.new("a", "a"), e.new("b", "b")
		for _, q := range []*Quota{&updated, &given, &taken} {
			q.Take(moves, 60, 100)
			q.Take(a, 10, 100)
		}
		moves.Rename("b")
		updated.Update(moves)
		given.Give(moves, 20)
		taken.Take(moves, 20, 100)
		for q, want := range map[*Quota]int{&updated: 60, &given: 40, &taken: 80} {
			ofA, _ := q.Held(a)
			ofB, _ := q.Held(b)
			if ofA != 10 || ofB != want || q.Used() != 10+want {
				t.Errorf("the names hold %d and %d of %d units, want 10 and %d", ofA, ofB, q.Used(), want)
			}
		}
		if taken.Claim(b, 20, 100) || !taken.Claim(a, 20, 100) {
			t.Error("the new name does not give way to the first name")
		}
		e.want(t, "moves")
	})
}

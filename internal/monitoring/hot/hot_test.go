package hot

import (
	"context"
	"encoding/hex"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/wire"
)

// start begins a sample of one second, and returns a function that waits for its report.
func start(t *testing.T, c *Counter, db *uint8) (wait func() Report) {
	done := make(chan Report, 1)
	go func() {
		r, err := c.Sample(t.Context(), Query{Duration: time.Second, DB: db})
		if err != nil {
			t.Error(err)
		}
		done <- r
	}()
	synctest.Wait()
	return func() Report { return <-done }
}

func hexOf(key string) string { return hex.EncodeToString([]byte(key)) }

func TestConcurrentSamples(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Counter
		c.Note(Sender{Client: "early"}, 1, []byte("k"), false)
		all, one := start(t, &c, nil), start(t, &c, new(uint8(2)))
		c.Note(Sender{Client: "a"}, 1, []byte("cart:1"), false)
		c.Note(Sender{Client: "a"}, 1, []byte("cart:1"), true)
		c.Note(Sender{Client: "b"}, 2, []byte(strings.Repeat("7", 1000)), true)
		c.NoteKeyless(Sender{Client: "a"}, NoDatabase, "eval", false)
		c.Note(Sender{Client: "a"}, 0, []byte(internalkey.Access), false)
		c.Note(Sender{Client: "a"}, codec.PageDB(1), []byte("page"), false)

		long := Key{2, hexOf(strings.Repeat("7", MaxKeyBytes)), Count{1, 1}}
		want := Report{Seconds: 1, Count: Count{4, 2}, Applications: []Application{},
			Keyless:  []Keyless{{Command{Name: "eval"}, Count{1, 0}}},
			Clients:  []Client{{"a", Count{3, 1}}, {"b", Count{1, 1}}},
			Keys:     []Key{{1, hexOf("cart:1"), Count{2, 1}}, long},
			Prefixes: []Prefix{{1, hexOf("cart:"), 2}, {2, "", 1}}}
		if got := all(); !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
		if got := one(); got.Requests != 1 || !reflect.DeepEqual(got.Keys, []Key{long}) {
			t.Errorf("database 2: got %+v", got)
		}
		if c.On() {
			t.Error("the counter is still on")
		}
		if sum := Merge([]Report{want, want, {Missing: []string{"n3"}}}); sum.Count != (Count{8, 4}) ||
			sum.Clients[0].Requests != 6 || sum.Keys[0].Writes != 2 || sum.Prefixes[0].Requests != 4 ||
			len(sum.Keys) != 2 || len(sum.Missing) != 1 {
			t.Errorf("the sum is %+v", sum)
		}
	})
}

func TestHotKeyAmongManyOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Counter
		report := start(t, &c, nil)
		const cold = 5*maxEntries + 1000
		for i := range cold {
			c.Note(Sender{Client: "a"}, 0, fmt.Append(nil, "cold:", i), false)
			if i >= cold/2 && i%100 == 0 { // The table is already full when this key appears.
				c.Note(Sender{Client: "a"}, 0, []byte("hot"), false)
			}
		}
		if n := len(c.running()[0].keys); n > maxEntries {
			t.Errorf("the table has %d keys", n)
		}
		r := report()
		if len(r.Keys) != MaxRows || r.Keys[0] != (Key{0, hexOf("hot"), Count{Requests: cold / 200}}) {
			t.Errorf("got %d keys, starting with %+v", len(r.Keys), r.Keys[0])
		}
		if r.Prefixes[0] != (Prefix{0, hexOf("cold:"), cold}) {
			t.Errorf("the first prefix is %+v", r.Prefixes[0])
		}
	})
}

func TestRefusedSamples(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Counter
		for _, q := range []Query{{}, {Duration: time.Hour}, {Duration: time.Second, DB: new(uint8(wire.Databases))}} {
			if _, err := c.Sample(t.Context(), q); err == nil {
				t.Errorf("%+v was accepted", q)
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := c.Sample(ctx, Query{Duration: time.Second}); err != context.Canceled || c.On() {
			t.Errorf("a canceled sample returns %v, and leaves the counter on: %t", err, c.On())
		}
		for range maxSamples {
			defer start(t, &c, nil)()
		}
		if _, err := c.Sample(t.Context(), Query{Duration: time.Second}); err != errTooManySamples {
			t.Errorf("got %v, want %v", err, errTooManySamples)
		}
	})
}

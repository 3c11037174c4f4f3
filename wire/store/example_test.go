package store_test

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"fmt"
	"strconv"
	"time"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This example stores, reads and removes a session in an in-memory store.
func Example() {
	s := store.NewMemory(1000) // holds at most 1000 sessions and records
	defer s.Close()

	ctx, id := context.Background(), []byte("0123456789abcdef")
	fmt.Println("add:", s.Add(ctx, id, []byte("session data"), time.Hour))
	fmt.Println("add again:", s.Add(ctx, id, []byte("other data"), time.Hour))
	data, err := s.Get(ctx, id)
	fmt.Printf("get: %s %v\n", data, err)
	fmt.Println("remove:", s.Remove(ctx, id))
	fmt.Println("have:", s.Have(ctx, id))

	// Output:
	// add: <nil>
	// add again: a session with that id exists
	// get: session data <nil>
	// remove: <nil>
	// have: no such session
}

// This example increments a counter atomically. It works with any store that holds records, including a client.
func ExampleUpdate() {
	s := store.NewMemory(0)
	defer s.Close()

	increment := func(old *wire.Record) (*wire.Record, error) {
		if old == nil {
			return &wire.Record{Value: []byte("1"), Timeout: time.Hour}, nil
		}
		n, err := strconv.Atoi(string(old.Value))
		if err != nil {
			return nil, err
		}
		next := *old // copy the record, including Timeout, so that it keeps its expiry time
		next.Value = []byte(strconv.Itoa(n + 1))
		return &next, nil
	}
	ctx, key := context.Background(), []byte("visits")
	for range 3 {
		if _, err := store.Update(ctx, s, key, increment); err != nil {
			fmt.Println(err)
			return
		}
	}
	r, err := s.Load(ctx, key, true)
	fmt.Printf("visits: %s %v\n", r.Value, err)

	// Output: visits: 3 <nil>
}

// This example wraps a store so that all data is encrypted before the inner store sees it.
func ExampleFunc() {
	inner := store.NewMemory(0) // or any other store
	defer inner.Close()
	block, err := aes.NewCipher(make([]byte, 32)) // use a random key in production
	if err != nil {
		fmt.Println(err)
		return
	}
	key, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		fmt.Println(err)
		return
	}

	encrypted := store.Func(func(ctx context.Context, r *store.Request) store.Result {
		if r.Op == store.Add || r.Op == store.Put {
			sealed := *r
			sealed.Data = key.Seal(nil, nil, r.Data, r.ID)
			r = &sealed
		}
		result := store.Do(ctx, inner, r)
		if result.Err == nil && (r.Op == store.Get || r.Op == store.Load && !r.Brief) {
			if result.Data, result.Err = key.Open(nil, nil, result.Data, r.ID); result.Err != nil {
				return store.Result{Err: wire.NotOK}
			}
		}
		return result
	})

	ctx, id := context.Background(), []byte("0123456789abcdef")
	fmt.Println("add:", encrypted.Add(ctx, id, []byte("session data"), time.Hour))
	data, err := encrypted.Get(ctx, id)
	fmt.Printf("get: %s %v\n", data, err)
	data, err = inner.Get(ctx, id)
	fmt.Println("the inner store has", len(data), "bytes", err)

	// Output:
	// add: <nil>
	// get: session data <nil>
	// the inner store has 40 bytes <nil>
}

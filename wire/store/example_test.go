package store_test

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"fmt"
	"time"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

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

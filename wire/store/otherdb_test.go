package store_test

import (
	"testing"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

func TestDoInOtherDB(t *testing.T) {
	m, key := store.NewMemory(0), []byte("k")
	defer m.Close()
	put := store.Do(t.Context(), m, &store.Request{Op: store.Put, DB: 2, ID: key, Data: []byte("v"), Flags: 7})
	got := store.Do(t.Context(), m, &store.Request{Op: store.Load, DB: 2, ID: key})
	if got.Err != nil || string(got.Data) != "v" || got.Version != put.Version || got.Flags != 7 {
		t.Errorf("got %+v after %+v", got, put)
	}
	for _, c := range []struct {
		s    store.Store
		r    store.Request
		want error
	}{
		{m, store.Request{Op: store.Load, DB: 2, ID: key, Brief: true}, nil},
		{m, store.Request{Op: store.Load, ID: key}, wire.NotOK},
		{m, store.Request{Op: store.Load, DB: 3, ID: key}, wire.NotOK},
		{m, store.Request{Op: store.Erase, DB: 2, ID: key}, wire.UnknownRequest},
		{m, store.Request{Op: store.Put, DB: 2, ID: key, KeepExpiry: true}, wire.UnknownRequest},
		{m, store.Request{Op: store.Put, DB: 2, ID: key, If: wire.Condition{If: wire.IfAbsent}}, wire.UnknownRequest},
		{struct{ store.Records }{m}, store.Request{Op: store.Load, DB: 2, ID: key}, wire.UnknownRequest},
	} {
		if got := store.Do(t.Context(), c.s, &c.r); got.Err != c.want || len(got.Data) > 0 {
			t.Errorf("%+v: got %+v, want %v", c.r, got, c.want)
		}
	}
}

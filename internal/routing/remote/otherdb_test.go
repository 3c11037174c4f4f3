package remote_test

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/routing/remote"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

var otherKey = []byte("k")

func TestRequestInOtherDBIsRecovered(t *testing.T) {
	for _, want := range []store.Request{
		{Op: store.Load, DB: 1, ID: otherKey},
		{Op: store.Load, DB: wire.Databases - 1, ID: otherKey, Brief: true},
		{Op: store.Put, DB: 2, ID: otherKey, Data: []byte("v")},
		{Op: store.Put, DB: wire.Databases - 1, ID: otherKey, Data: []byte("v"), Flags: 7, Timeout: time.Hour},
	} {
		op, payload, err := remote.Encode(nil, &want)
		testutil.OK(t, err)
		if got, ok := remote.ParseInOtherDB(op, payload); !ok || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %t; want %+v", got, ok, want)
		}
		for _, other := range [][]byte{nil, payload[:len(payload)-1], slices.Concat(payload, payload[1:])} {
			if got, ok := remote.ParseInOtherDB(op, other); ok {
				t.Errorf("%q was taken for %+v", other, got)
			}
		}
	}
}

func TestOtherDBRefusesOtherRequests(t *testing.T) {
	for name, r := range map[string]store.Request{
		"erase":        {Op: store.Erase, DB: 1, ID: otherKey},
		"condition":    {Op: store.Put, DB: 1, ID: otherKey, If: wire.Condition{If: wire.IfAbsent}},
		"kept expiry":  {Op: store.Put, DB: 1, ID: otherKey, KeepExpiry: true},
		"negative TTL": {Op: store.Put, DB: 1, ID: otherKey, Timeout: -1},
		"page":         {Op: store.Load, DB: codec.PageDB(1), ID: otherKey},
		"empty key":    {Op: store.Load, DB: 1},
		"reserved key": {Op: store.Load, DB: 1, ID: []byte(internalkey.Prefix + "k")},
	} {
		if _, _, err := remote.Encode(nil, &r); err == nil {
			t.Errorf("%s: the request was encoded", name)
		}
	}
}

// TestOnlyPlainRequestsAreRecovered checks that no READ or CHANGE is taken for a request that would do less.
func TestOnlyPlainRequestsAreRecovered(t *testing.T) {
	read := codec.AppendName([]byte{byte(store.Values | store.Roots)}, 1, otherKey)
	if _, ok := remote.ParseInOtherDB(codec.OpRead, read); ok {
		t.Error("a READ of a record of any type was taken for a Load")
	}
	for name, change := range map[string]func(*wire.Part){
		"database 0":          func(p *wire.Part) { p.DB = 0 },
		"erase":               func(p *wire.Part) { p.Do = wire.DoErase },
		"hash":                func(p *wire.Part) { p.Type = wire.TypeHash },
		"condition":           func(p *wire.Part) { p.If.If = wire.IfAbsent },
		"kept expiry":         func(p *wire.Part) { p.KeepExpiry = true },
		"exact expiry":        func(p *wire.Part) { p.ExactExpiry, p.ExpiresAt = true, 1<<40 },
		"no notifications":    func(p *wire.Part) { p.Notifications = nil },
		"other notifications": func(p *wire.Part) { p.Notifications = p.Notifications[1:] },
		"long value":          func(p *wire.Part) { p.Value = make([]byte, wire.MaxValue+1) },
	} {
		p := codec.StringPart(1, otherKey, wire.Record{Timeout: time.Hour})
		change(&p)
		if _, ok := remote.ParseInOtherDB(codec.OpChange, codec.AppendPart(nil, &p)); ok {
			t.Errorf("%s: the part was taken for a Put", name)
		}
	}
}

func TestDecodeInOtherDB(t *testing.T) {
	read := func(r wire.Record) []byte { return codec.AppendRead([]byte{byte(wire.OK)}, &r) }
	found := wire.Record{Version: 3, Value: []byte("v"), Flags: 7, Timeout: time.Hour}
	for _, c := range []struct {
		op      wire.Op
		payload []byte
		want    store.Result
	}{
		{codec.OpRead, read(found), store.Result{Version: 3, Data: []byte("v"), Flags: 7, Timeout: time.Hour}},
		{codec.OpRead, read(wire.Record{}), store.Result{Err: wire.NotOK}},
		{codec.OpRead, read(wire.Record{Version: 3, Type: wire.TypeList}), store.Result{Err: wire.OtherType}},
		{codec.OpChange, codec.AppendStored(nil, 9), store.Result{Version: 9}},
		{codec.OpChange, []byte{byte(wire.Full)}, store.Result{Data: []byte{}, Err: wire.Full}},
	} {
		if got, err := remote.DecodeInOtherDB(c.op, c.payload); err != nil || !reflect.DeepEqual(got, c.want) {
			t.Errorf("%q: got %+v, %v; want %+v", c.payload, got, err, c.want)
		}
	}
	for _, op := range []wire.Op{codec.OpRead, codec.OpChange} {
		if _, err := remote.DecodeInOtherDB(op, []byte{byte(wire.OK), 1}); err == nil {
			t.Errorf("%v: a truncated response was accepted", op)
		}
	}
}

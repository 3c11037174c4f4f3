package remote

import (
	"bytes"
	"encoding/binary"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/framing"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/protocol/notify"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file encodes a store.Request for a database other than 0, which LOAD and STORE cannot name. A Load travels as a
// READ of one record, and a Put as a CHANGE of one part. A server may execute them as such. Or it may recover the
// store.Request with ParseInOtherDB, and batch it like a LOAD or STORE. The results are the same.

// onlyString is a flag of READ that says that the client needs only what a LOAD returns: no exact expiry time, and
// nothing but the existence of a record that is not a string. A server may ignore the flag.
const onlyString = 0x80

// FitsOtherDB reports whether r is a request that a database other than 0 supports; see store.Request.DB.
func FitsOtherDB(r *store.Request) bool {
	isPlainPut := r.Op == store.Put && r.If.If == wire.Always && !r.KeepExpiry
	return (r.Op == store.Load || isPlainPut) && r.DB < wire.Databases && !codec.IsWideKey(r.ID) &&
		!internalkey.IsReserved(r.ID)
}

// PartOf returns the part of a commit that has the effect of the Put request r.
func PartOf(r *store.Request) wire.Part {
	return codec.StringPart(r.DB, r.ID, wire.Record{Value: r.Data, Flags: r.Flags, Timeout: r.Timeout})
}

// encodeInOtherDB is like Encode, for a request whose database is not 0.
func encodeInOtherDB(dst []byte, r *store.Request) (wire.Op, []byte, error) {
	if !FitsOtherDB(r) {
		return 0, dst, wire.UnknownRequest
	}
	if r.Op == store.Load {
		how := store.Roots | onlyString
		if !r.Brief {
			how |= store.Values
		}
		return codec.OpRead, codec.AppendName(append(dst, byte(how)), codec.EncodeDB(r.DB), r.ID), nil
	}
	part := PartOf(r)
	if err := codec.CheckStore(r.ID, &part.Record); err != nil {
		return 0, dst, err
	}
	return codec.OpChange, codec.AppendPart(ensureCapacity(dst, codec.PartSize(&part)), &part), nil
}

// ParseInOtherDB returns the request that [Encode] has encoded as op and payload, if that is a valid request for a
// database other than 0. The request aliases payload.
func ParseInOtherDB(op wire.Op, payload []byte) (r store.Request, ok bool) {
	switch {
	case op == codec.OpRead && len(payload) > 0:
		r, ok = parseLoad(store.How(payload[0]), payload[1:])
	case op == codec.OpChange:
		r, ok = parsePut(payload)
	}
	return r, ok && r.DB != 0 && FitsOtherDB(&r)
}

func parseLoad(how store.How, name []byte) (r store.Request, ok bool) {
	if how&^store.Values != store.Roots|onlyString {
		return r, false
	}
	db, key, rest, err := codec.ParseName(name)
	r = store.Request{Op: store.Load, DB: codec.DecodeDB(db), ID: key, Brief: how&store.Values == 0}
	return r, err == nil && len(rest) == 0
}

func parsePut(parts []byte) (r store.Request, ok bool) {
	p, rest, err := codec.ParsePart(parts, 0)
	if err != nil || len(rest) > 0 || p.Do != wire.DoStore || p.Type != wire.TypeString || p.HasExactExpiry() {
		return r, false
	}
	r = store.Request{Op: store.Put, DB: p.DB, ID: p.Key, Data: p.Value, Timeout: p.Timeout, Flags: p.Flags, If: p.If,
		KeepExpiry: p.KeepExpiry}
	notifiesLikeSet := bytes.Equal(p.Notifications, notify.OfStore(p.Timeout != 0))
	return r, notifiesLikeSet && codec.CheckWidePart(&p) == nil && codec.CheckStore(p.Key, &p.Record) == nil
}

// DecodeInOtherDB is like [Decode], for the response to a request whose database is not 0.
func DecodeInOtherDB(op wire.Op, payload []byte) (store.Result, error) {
	r, err := Decode(op, payload)
	switch {
	case err != nil || r.Err != nil:
		return r, err
	case op == codec.OpRead:
		record, _, err := codec.ParseRead(r.Data)
		return store.LoadResult(&record), err
	case len(r.Data) != 8:
		return store.Result{}, framing.ErrState
	}
	return store.Result{Version: binary.BigEndian.Uint64(r.Data)}, nil
}

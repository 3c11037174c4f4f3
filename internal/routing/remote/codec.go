package remote

import (
	"cmp"
	"fmt"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/framing"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// operations maps each store operation to its wire protocol operation.
var operations = [...]wire.Op{
	store.Add: wire.OpAdd, store.Get: wire.OpGet, store.Remove: wire.OpRemove, store.Have: wire.OpHave,
	store.Load: codec.OpLoad, store.Put: codec.OpStore, store.Erase: codec.OpErase, store.Clear: codec.OpClear,
}

// Encode appends the request payload for r to dst, and returns the wire operation and the extended slice. If r is
// invalid or too large to send, the error is the [wire.Status] that a server would respond with.
func Encode(dst []byte, r *store.Request) (wire.Op, []byte, error) {
	if r.DB != 0 {
		return encodeInOtherDB(dst, r)
	}
	op := operations[r.Op]
	var err error
	switch r.Op {
	case store.Add:
		err = wire.CheckAdd(r.ID, r.Data, r.Timeout)
		if err == nil && framing.AddOverhead+len(r.ID)+len(r.Data) > wire.MaxPayload {
			err = wire.DataRange
		}
		if err == nil {
			dst = ensureCapacity(dst, framing.AddOverhead+len(r.ID)+len(r.Data))
			dst = wire.AppendAdd(dst, r.ID, r.Data, r.Timeout)
		}
	case store.Load:
		err = codec.CheckKey(r.ID)
		dst = codec.AppendLoad(dst, r.ID, !r.Brief)
	case store.Put:
		p := wire.Record{Value: r.Data, Flags: r.Flags, Timeout: r.Timeout, KeepExpiry: r.KeepExpiry}
		if err = cmp.Or(codec.CheckStore(r.ID, &p), r.If.Validate()); err == nil {
			dst = codec.AppendStore(ensureCapacity(dst, codec.StateOverhead+len(r.Data)), r.ID, &p, r.If)
			dst = append(dst, r.Data...)
		}
	case store.Erase:
		err = cmp.Or(codec.CheckKey(r.ID), r.If.Validate())
		dst = codec.AppendErase(dst, r.ID, r.If)
	case store.Clear:
	default:
		err = codec.CheckID(r.ID)
		dst = append(dst, r.ID...)
	}
	return op, dst, err
}

// ensureCapacity returns b, or a copy of b, with capacity for at least n more bytes.
func ensureCapacity(b []byte, n int) []byte {
	if cap(b)-len(b) >= n {
		return b
	}
	return append(make([]byte, 0, len(b)+n), b...)
}

// Decode decodes the payload of a response to the operation op. The server's status is returned in r.Err, and r.Data
// aliases payload. The result err is non-nil only if the payload is malformed.
func Decode(op wire.Op, payload []byte) (r store.Result, err error) {
	switch op {
	case wire.OpGet:
		r.Data, r.Err = wire.ParseGet(payload)
	case codec.OpLoad:
		var l wire.Record
		l, r.Err = codec.ParseLoaded(payload)
		r.Data = l.Value
		r.Version = l.Version
		r.Timeout = l.Timeout
		r.Flags = l.Flags
	case codec.OpStore:
		r.Version, r.Err = codec.ParseStored(payload)
	case codec.OpRead, codec.OpChange, codec.OpScan, codec.OpCount, codec.OpWatch:
		r.Err = wire.Disconnected
		if len(payload) > 0 {
			r.Data, r.Err = payload[1:], wire.Status(payload[0]).Err()
		}
	default:
		r.Err = wire.ParseStatus(payload)
	}
	if _, ok := r.Err.(wire.Status); r.Err != nil && !ok {
		return store.Result{}, fmt.Errorf("%s answered with %d bytes: %w", op, len(payload), r.Err)
	}
	return r, nil
}

// IsRead reports whether op has no side effects and is therefore safe to retry.
func IsRead(op wire.Op) bool { return !codec.IsWrite(op) && op != codec.OpRegister }

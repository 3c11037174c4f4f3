package lincheck

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// RecordKind maps a random number from 0 to 9 to an operation on a record: 50% STORE, 20% ERASE and 30% LOAD.
func RecordKind(which int) wire.Op {
	switch {
	case which < 5:
		return codec.OpStore
	case which < 7:
		return codec.OpErase
	}
	return codec.OpLoad
}

// RecordCondition picks the condition for a conditional write, given a random number from 0 to 7. The parameter latest
// is the newest version of the record that any client has seen, or 0 if none. Half of the conditions require that
// version, so that clients race to update the record.
func RecordCondition(which int, latest uint64) wire.Condition {
	if which <= int(wire.IfPresent) || latest == 0 {
		return wire.Condition{If: wire.If(which % int(wire.IfVersion))}
	}
	return wire.Condition{If: wire.IfVersion, Version: latest}
}

// RecordTimeout converts t to the TTL to pass to a store. It returns 0, which means no expiry, if t is at least
// [Forever].
func RecordTimeout(t time.Duration) time.Duration {
	if t >= Forever {
		return 0
	}
	return t
}

// Do sends the request that o describes to the store s, and saves the returned value, version and TTL in o. For a
// write, the parameter data is the value to store. Its first 8 bytes must be o.Value in big-endian order.
func (o *Op) Do(ctx context.Context, s store.Records, key, data []byte) (err error) {
	var r wire.Record
	switch o.Kind {
	case wire.OpAdd:
		return s.Add(ctx, key, data, o.Timeout)
	case wire.OpRemove:
		return s.Remove(ctx, key)
	case wire.OpHave:
		return s.Have(ctx, key)
	case wire.OpGet:
		r.Value, err = s.Get(ctx, key)
	case codec.OpStore:
		r = wire.Record{Value: data, Timeout: RecordTimeout(o.Timeout), KeepExpiry: o.Keep}
		o.Version, err = s.Put(ctx, key, r, o.Cond)
		return err
	case codec.OpErase:
		return s.Erase(ctx, key, o.Cond)
	case codec.OpLoad:
		o.Cond = wire.Condition{}
		r, err = s.Load(ctx, key, true)
		if o.Timeout = r.Timeout; o.Timeout == 0 {
			o.Timeout = Forever
		}
	}
	if len(r.Value) >= 8 {
		o.Value, o.Version = binary.BigEndian.Uint64(r.Value), r.Version
	}
	return err
}

// SetOutcome records the result of the call by setting o.OK, o.Conflict or o.Unknown according to err. For
// [wire.NotOK], which means that the call definitely failed, it leaves all three false.
func (o *Op) SetOutcome(err error) {
	switch {
	case err == nil:
		o.OK = true
	case errors.Is(err, wire.NotOK):
	case errors.Is(err, wire.MatchingSession), errors.Is(err, wire.OtherVersion):
		o.Conflict = true
	default:
		o.Unknown = true
	}
}

package lincheck

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// RecordKind is what a client does to a record, by a number below 10.
func RecordKind(which int) wire.Op {
	switch {
	case which < 5:
		return wire.OpStore
	case which < 7:
		return wire.OpErase
	}
	return wire.OpLoad
}

// RecordCondition is a condition, by a number below 8. Most are on the version that somebody heard of last, 0 if nobody
// did, so that several clients have the same.
func RecordCondition(which int, latest uint64) wire.Condition {
	if which <= int(wire.IfPresent) || latest == 0 {
		return wire.Condition{If: wire.If(which % int(wire.IfVersion))}
	}
	return wire.Condition{If: wire.IfVersion, Version: latest}
}

// RecordTimeout is the timeout that a store is given for a record: 0, which is none, from [Forever] on.
func RecordTimeout(t time.Duration) time.Duration {
	if t >= Forever {
		return 0
	}
	return t
}

// Do makes the call, and notes what it returned besides its error. What is stored is data, which begin with Value in 8
// bytes.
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
	case wire.OpStore:
		r = wire.Record{Value: data, Timeout: RecordTimeout(o.Timeout), KeepExpiry: o.Keep}
		o.Version, err = s.Put(ctx, key, r, o.Cond)
		return err
	case wire.OpErase:
		return s.Erase(ctx, key, o.Cond)
	case wire.OpLoad:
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

// Heard notes what the caller was told in the end.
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

package state

import (
	"fmt"
	"testing"

	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/wire"
)

const ticketKey = internalkey.Prefix + "tickets\x00web"

func storeOpWithTTL(key string, timeout uint64) entry.Op {
	op := storeOp(key, wire.Condition{})
	op.Timeout = timeout
	return op
}

func recordIn(t *testing.T, m *Machine, key string) Data {
	t.Helper()
	d, _, err := m.Get(Records, []byte(key), 0)
	testutil.OK(t, err)
	return d
}

func TestFlushKeepsInternalRecords(t *testing.T) {
	empty := entry.AppendPart(nil, &entry.Part{Part: wire.Part{Do: wire.DoEmpty}})
	for _, version := range []byte{level.KeyspaceFirst, level.InternalRecords} {
		for _, op := range []entry.Op{{Kind: entry.ClearRecords}, {Kind: entry.Change, Data: empty}} {
			// Store internal records (data that distcache keeps for its own use) at a format level that does not yet
			// protect them from deletion. Then copy them to a second machine through a snapshot.
			m, replica := newMachine(t, manualFlush), newMachine(t, manualFlush)
			applyNext(t, m, entry.Header{Stamp: 1, Version: level.KeyspaceFirst}, storeOpWithTTL(ticketKey, 1000),
				storeOpWithTTL(internalkey.Functions, 0), storeOpWithTTL("client", 0))
			testutil.OK(t, installSnapshot(replica, snapshotBytes(t, m)))
			var want Data
			if version == level.InternalRecords {
				want = recordIn(t, m, ticketKey)
			}
			op.Identity = identity()
			for _, m := range []*Machine{m, replica} {
				applyNext(t, m, entry.Header{Stamp: 2, Version: version}, op)
				m = reopen(t, m)
				got := recordIn(t, m, ticketKey)
				if got.Version != want.Version || got.Expiry != want.Expiry || string(got.Bytes) != string(want.Bytes) {
					t.Errorf("level %d, operation %d: the record is %+v, want %+v", version, op.Kind, got, want)
				}
				if recordIn(t, m, "client").Version != 0 || recordIn(t, m, internalkey.Functions).Version != 0 {
					t.Errorf("level %d, operation %d: the flush has kept too much", version, op.Kind)
				}
				if m.Len() != 0 || m.Bytes() != 0 || m.Expiring() != 0 || m.Counts(2)[0].Records != 0 ||
					m.Counts(2)[0].Expiring != 0 || m.locateKeySet(Records).flags != 0 {
					t.Errorf("level %d, operation %d: an internal record is counted", version, op.Kind)
				}
			}
		}
	}
}

func TestFlushDoesNotReviveInternalRecords(t *testing.T) {
	m, h := newMachine(t, manualFlush), entry.Header{Stamp: 1, Version: level.InternalRecords}
	applyNext(t, m, h, storeOpWithTTL(ticketKey, 0),
		entry.Op{Kind: entry.Erase, Identity: identity(), ID: []byte(ticketKey)},
		addOp(ticketKey, 1000, "a session"), entry.Op{Kind: entry.ClearRecords, Identity: identity()})
	if recordIn(t, m, ticketKey).Version != 0 || m.Len() != 1 {
		t.Errorf("the deleted record is back, or the session is not counted: %d items", m.Len())
	}
}

func TestEvictionKeepsInternalRecords(t *testing.T) {
	for _, h := range []entry.Header{{Capacity: 2}, {Bytes: uint64(2 * len("k0value"))}} {
		for _, h.Version = range []byte{level.KeyspaceFirst, level.InternalRecords} {
			m := newMachine(t, manualFlush)
			applyNext(t, m, entry.Header{Version: h.Version}, storeOpWithTTL(ticketKey, 10),
				storeOpWithTTL(internalkey.Functions, 0))
			for i := range 5 {
				applyNext(t, m, h, storeOpWithTTL(fmt.Sprint("k", i), 0))
			}
			protects := h.Version == level.InternalRecords
			for key, want := range map[string]bool{
				ticketKey: protects, internalkey.Functions: protects, "k2": false, "k3": true, "k4": true,
			} {
				if got := recordIn(t, m, key).Version != 0; got != want {
					t.Errorf("%+v: %q exists: %v, want %v", h, key, got, want)
				}
			}
			if !protects {
				continue
			}
			// A full store must still accept an internal record, and must not evict an internal record to fit a
			// client's record.
			got := applyNext(t, m, h, storeOpWithTTL(ticketKey+"2", 10), storeOpWithTTL("k5", 20))
			if got[0] != wire.OK || got[1] != NotKept || m.Len() != 2 {
				t.Errorf("%+v: statuses %v, %d items", h, got, m.Len())
			}
		}
	}
}

func TestInternalRecordsAreBounded(t *testing.T) {
	m, h := newMachine(t, manualFlush), entry.Header{Stamp: 1, Version: level.InternalRecords}
	defer m.CloseWithoutFlush() // skip writing the large values to disk
	value := make([]byte, wire.MaxValue)
	put := func(i int) wire.Status {
		op := storeOpWithTTL(fmt.Sprint(ticketKey, i), 0)
		op.Data = value
		return applyNext(t, m, h, op)[0]
	}
	// fit is how many values of maximum size fit in the byte limit for distcache's internal records. The "- 1" leaves
	// space for their keys.
	fit := internalkey.MaxBytes/wire.MaxValue - 1
	for i := range fit {
		testutil.OK(t, put(i).Err())
	}
	if added, replaced := put(fit), put(0); added != NotKept || replaced != wire.OK {
		t.Errorf("at the limit a new record gets %v, and an overwrite %v", added, replaced)
	}
}

func TestScanFindsInternalRecordsInOneStep(t *testing.T) {
	m := newMachine(t, manualFlush)
	var number uint64
	applyNext(t, m, entry.Header{Stamp: 1}, append(storeOps(100, &number), storeOpWithTTL(ticketKey, 0),
		storeOpWithTTL(internalkey.Functions, 0))...)
	found, next, err := m.Scan(Records, 0, 1, []byte(internalkey.Prefix+"tickets"), 1)
	if err != nil || next != 0 || len(found) != 1 || found[0].Key != ticketKey {
		t.Errorf("found %v, next cursor %d, error %v", found, next, err)
	}
}

// Package ledger records the writes of a test's Redis clients, and checks that the data of a node are a possible result
// of those writes. The tests of power cuts and of disk errors use it.
package ledger

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/distcache/distcache/internal/test/workload"
)

// Absent stands for the value of a key that does not exist. It is the text of a null reply.
const Absent = "nil"

// never is the moment of the acknowledgement of a write whose outcome is unknown.
const never = math.MaxInt64

// A Ledger records when each write was sent and when it was acknowledged. It is safe for concurrent use, but the writes
// of one key must not overlap.
type Ledger struct {
	Now func() int64 // Now returns the current moment, which never decreases.

	mu      sync.Mutex
	history map[string][]*write // history holds the writes of each key, oldest first.
}

// A write changes some keys atomically.
type write struct {
	values             map[string]string
	sent, acknowledged int64
}

// New returns an empty ledger with the clock now.
func New(now func() int64) *Ledger { return &Ledger{Now: now, history: map[string][]*write{}} }

// Clone returns a ledger that has the same writes so far, and the same clock. No write may be in flight.
func (l *Ledger) Clone() *Ledger {
	l.mu.Lock()
	defer l.mu.Unlock()
	clone := New(l.Now)
	for key, history := range l.history {
		clone.history[key] = slices.Clip(history)
	}
	return clone
}

// Record calls send, which must store values in the cluster atomically, and returns its error.
func (l *Ledger) Record(values map[string]string, send func() error) error {
	w := &write{values: values, sent: l.Now(), acknowledged: never}
	l.mu.Lock()
	for key := range values {
		l.history[key] = append(l.history[key], w)
	}
	l.mu.Unlock()
	if err := send(); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	w.acknowledged = l.Now()
	return nil
}

// Confirm records that a client has read found. A write of unknown outcome that it has seen must survive from now on.
func (l *Ledger) Confirm(found map[string]string) {
	certain := l.ValuesAt(l.Now())
	seen := maps.Clone(found)
	maps.DeleteFunc(seen, func(key, value string) bool { return value == certain[key] })
	_ = l.Record(seen, func() error { return nil })
}

// Acknowledged returns the number of writes that have been acknowledged.
func (l *Ledger) Acknowledged() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	writes := map[*write]bool{}
	for _, history := range l.history {
		for _, w := range history {
			if w.acknowledged != never {
				writes[w] = true
			}
		}
	}
	return len(writes)
}

// ValuesAt returns, for each key of the ledger, the last value that had been acknowledged at the given moment.
func (l *Ledger) ValuesAt(moment int64) map[string]string {
	l.mu.Lock()
	defer l.mu.Unlock()
	values := make(map[string]string, len(l.history))
	for key, history := range l.history {
		values[key] = lastAcknowledged(history, moment).value(key)
	}
	return values
}

// lastAcknowledged returns the last write in history that had been acknowledged at the given moment, or nil.
func lastAcknowledged(history []*write, moment int64) *write {
	for _, w := range slices.Backward(history) {
		if w.acknowledged <= moment {
			return w
		}
	}
	return nil
}

// value returns the value that w stores in key. A nil write stands for the empty store.
func (w *write) value(key string) string {
	if w == nil {
		return Absent
	}
	return w.values[key]
}

// Read returns the values that the server behind conn has for all keys of the ledger.
func (l *Ledger) Read(conn *workload.Conn) (map[string]string, error) {
	l.mu.Lock()
	all := slices.Sorted(maps.Keys(l.history))
	l.mu.Unlock()
	found := make(map[string]string, len(all))
	for keys := range slices.Chunk(all, 200) {
		var commands [][]string
		for _, key := range keys {
			commands = append(commands, []string{"GET", key})
		}
		if err := conn.Send(commands...); err != nil {
			return nil, err
		}
		for _, key := range keys {
			value, err := conn.Receive()
			if err != nil {
				return nil, err
			}
			found[key] = value
		}
	}
	return found, nil
}

// Check returns an error unless found is a possible state at the given moment. Each key must have its last acknowledged
// value, or the value of a write whose outcome was still unknown. Such a write must not have been applied in part.
func (l *Ledger) Check(found map[string]string, moment int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	var wrong []string
	applied, skipped := map[*write]bool{}, map[*write]bool{}
	for key, history := range l.history {
		certain := lastAcknowledged(history, moment)
		var matching, differing []*write // These hold the writes of unknown outcome.
		for _, w := range history {
			switch {
			case w.acknowledged <= moment || w.sent > moment:
			case w.values[key] == found[key]:
				matching = append(matching, w)
			case certain == nil || certain.acknowledged <= w.sent:
				differing = append(differing, w)
			}
		}
		switch isCertain := certain.value(key) == found[key]; {
		case !isCertain && len(matching) == 0:
			wrong = append(wrong, key)
		case !isCertain && len(matching) == 1:
			applied[matching[0]] = true
		case isCertain && len(matching) == 0:
			for _, w := range differing {
				skipped[w] = true
			}
		}
	}
	if len(wrong) > 0 {
		return fmt.Errorf("%d of %d keys have wrong values, such as %s", len(wrong), len(l.history), slices.Min(wrong))
	}
	for w := range applied {
		if skipped[w] {
			return errors.New("only a part of a transaction or of a restore has survived")
		}
	}
	return nil
}

package powercut

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/distcache/distcache/internal/testkit/workload"
)

// absent stands for the value of a key that does not exist. It is the text of a null reply.
const absent = "nil"

// group holds keys that always change together, in one transaction or one restore.
var group = keys("group", 40)

func keys(prefix string, n int) (all []string) {
	for i := range n {
		all = append(all, fmt.Sprint(prefix, i))
	}
	return all
}

// A ledger records when each write was sent and when it was acknowledged. It is safe for concurrent use, but the writes
// of one key must not overlap.
type ledger struct {
	now func() int64 // now returns the current moment, which is the size of the write log.

	mu      sync.Mutex
	history map[string][]*write // history holds the writes of each key, oldest first.
}

// A write changes some keys atomically.
type write struct {
	values map[string]string
	sent   int64
	// acknowledged is math.MaxInt64 if the write's outcome is unknown.
	acknowledged int64
}

func newLedger(now func() int64) *ledger { return &ledger{now: now, history: map[string][]*write{}} }

// record calls send, which must store values in the cluster, and returns its error.
func (l *ledger) record(values map[string]string, send func() error) error {
	w := &write{values: values, sent: l.now(), acknowledged: math.MaxInt64}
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
	w.acknowledged = l.now()
	return nil
}

// acknowledged returns the number of writes that have been acknowledged.
func (l *ledger) acknowledged() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	writes := map[*write]bool{}
	for _, history := range l.history {
		for _, w := range history {
			if w.acknowledged != math.MaxInt64 {
				writes[w] = true
			}
		}
	}
	return len(writes)
}

// read returns the values that the server at the Redis address has for all keys of the ledger.
func (l *ledger) read(address string) (map[string]string, error) {
	conn, err := workload.Dial(address, replyTimeout)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	found := map[string]string{}
	for keys := range slices.Chunk(slices.Sorted(maps.Keys(l.history)), 200) {
		reply, err := conn.Do(append([]string{"MGET"}, keys...)...)
		if err != nil {
			return nil, err
		}
		values := strings.Fields(strings.Trim(reply, "[]"))
		if len(values) != len(keys) {
			return nil, fmt.Errorf("MGET returned %d values for %d keys", len(values), len(keys))
		}
		for i, key := range keys {
			found[key] = values[i]
		}
	}
	return found, nil
}

// check returns an error unless found is a possible state after a power cut at the given moment. Each key must have its
// last acknowledged value, or the value of a write whose outcome was still unknown.
func (l *ledger) check(found map[string]string, moment int64) error {
	var wrong []string
	for key, history := range l.history {
		certain, possible := absent, false
		for _, w := range history {
			if w.acknowledged <= moment {
				certain = w.values[key]
			} else if w.sent <= moment && w.values[key] == found[key] {
				possible = true
			}
		}
		if !possible && found[key] != certain {
			wrong = append(wrong, key)
		}
	}
	if len(wrong) > 0 {
		return fmt.Errorf("%d of %d keys have wrong values, such as %s", len(wrong), len(l.history), slices.Min(wrong))
	}
	if slices.ContainsFunc(group, func(key string) bool { return found[key] != found[group[0]] }) {
		return errors.New("only a part of a transaction or of a restore has survived")
	}
	return nil
}

// sameValue returns a map that has value for each of the keys.
func sameValue(keys []string, value string) map[string]string {
	values := map[string]string{}
	for _, key := range keys {
		values[key] = value
	}
	return values
}

func TestLedger(t *testing.T) {
	var clock int64
	l := newLedger(func() int64 { clock += 10; return clock })
	_ = l.record(sameValue(group, "a"), func() error { return nil })                   // from 10 to 20
	_ = l.record(sameValue(group, "b"), func() error { return errors.New("timeout") }) // from 30 on
	_ = l.record(sameValue(group, "c"), func() error { return nil })                   // from 40 to 50
	for moment, want := range map[int64]string{9: "nil", 10: "nil a", 20: "a", 30: "a b", 49: "a b c", 50: "b c"} {
		possible := slices.DeleteFunc([]string{absent, "a", "b", "c", "other"}, func(value string) bool {
			return l.check(sameValue(group, value), moment) != nil
		})
		if got := strings.Join(possible, " "); got != want {
			t.Errorf("at %d, the ledger accepts %q, want %q", moment, got, want)
		}
	}
	torn := sameValue(group, "a")
	torn[group[7]] = "c"
	if l.check(torn, 49) == nil {
		t.Error("the ledger accepts a part of a transaction")
	}
}

package loadtest

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A Mix holds the relative weight of each operation in a benchmark. Create one with [ParseMix].
type Mix [codec.ClientOps]int

// maxWeight limits each weight in a Mix, so that the sum of the weights cannot overflow.
const maxWeight = 1_000_000

// ParseMix parses a list of operations and their weights, such as "add=10,get=90".
func ParseMix(s string) (Mix, error) {
	var m Mix
	for part := range strings.SplitSeq(s, ",") {
		name, weight, found := strings.Cut(strings.TrimSpace(part), "=")
		op, known := codec.OpNamed(name)
		n, err := strconv.Atoi(weight)
		switch {
		case !known || op == codec.OpClear:
			return m, fmt.Errorf("unknown operation %q: use add, get, remove, have, load, store or erase", name)
		case !found || err != nil || n < 0 || n > maxWeight:
			return m, fmt.Errorf("%q: a weight must be an integer from 0 to %d, as in %s=10", part, maxWeight, name)
		}
		m[codec.OpIndex(op)] = n
	}
	return m, m.check()
}

func (m Mix) check() error {
	switch {
	case m.total() == 0:
		return errors.New("the operation mix needs at least one operation with a weight above 0")
	case m[wire.OpRemove] > m[wire.OpAdd]:
		return errors.New("the weight of remove must not exceed the weight of add: only added sessions can be removed")
	}
	return nil
}

func (m Mix) total() int {
	sum := 0
	for _, n := range m {
		sum += n
	}
	return sum
}

// reads reports whether the mix includes GET or HAVE, which need preloaded sessions.
func (m Mix) reads() bool { return m[wire.OpGet]+m[wire.OpHave] > 0 }

// state reports whether the benchmark's operation mix includes LOAD, STORE or ERASE. These operations need preloaded
// records (Redis and memcached keys).
func (m Mix) state() bool { return m[store.Load]+m[store.Put]+m[store.Erase] > 0 }

// MaxData returns the largest data size, in bytes, that every operation in the mix supports.
func (m Mix) MaxData() int {
	if m.reads() || m[wire.OpAdd] > 0 {
		return codec.MaxAddData
	}
	return wire.MaxValue
}

// pick uses the random number r to choose an operation, with a probability proportional to its weight.
func (m Mix) pick(r uint64) wire.Op {
	n := int(r % uint64(m.total()))
	for op, weight := range m {
		if n < weight {
			return codec.OpAt(op)
		}
		n -= weight
	}
	return wire.OpGet
}

// String returns the mix in the form that ParseMix accepts.
func (m Mix) String() string {
	var parts []string
	for op, n := range m {
		if n > 0 {
			parts = append(parts, strings.ToLower(codec.OpAt(op).String())+"="+strconv.Itoa(n))
		}
	}
	return strings.Join(parts, ",")
}

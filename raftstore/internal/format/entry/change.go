package entry

import (
	"fmt"
	"iter"

	"github.com/distcache/distcache/raftstore/internal/format/seal"
	"github.com/distcache/distcache/wire"
)

// A Part is a condition on one record, and maybe a change of it, as a Change has it.
type Part struct {
	wire.Part
	Sealed bool // the value is sealed
	Reseal bool // with DoStore and KeepExpiry: the record has the same value, sealed anew, and keeps its version
}

// The bits for Sealed and Reseal in the first byte of a part.
const (
	partSealed = 0x10
	partReseal = 0x40
)

// MaxChange is the most Data of a Change.
const MaxChange = wire.MaxChange + wire.MaxParts*seal.Overhead

// AppendPart appends a part to the Data of a Change. Those that empty a database come before all others.
func AppendPart(dst []byte, p *Part) []byte {
	at := len(dst)
	dst = wire.AppendPart(dst, &p.Part)
	if p.Sealed {
		dst[at] |= partSealed
	}
	if p.Reseal {
		dst[at] |= partReseal
	}
	return dst
}

// NextPart reads the first part in the Data of a Change and returns what follows it. The part's key and value are parts
// of b.
func NextPart(b []byte) (p Part, rest []byte, err error) {
	if len(b) > 0 {
		p.Sealed, p.Reseal = b[0]&partSealed != 0, b[0]&partReseal != 0
	}
	if p.Part, rest, err = wire.ParsePart(b, partSealed|partReseal); err != nil {
		return p, nil, fmt.Errorf("%w: a part of a change: %w", ErrFormat, err)
	}
	maxSize := wire.MaxLongValue
	if p.Sealed {
		maxSize += seal.Overhead
	}
	other := p.Part
	other.Value = nil
	if err := other.Check(); err != nil || len(p.Value) > maxSize {
		return p, nil, fmt.Errorf("%w: a part of a change is out of range", ErrFormat)
	}
	return p, rest, nil
}

// CheckChange tells whether the Data of a Change can be read. A database is emptied once at most, before anything else
// happens: so a log entry begins few generations, however many parts it has.
func CheckChange(b []byte) error {
	var emptied [wire.Databases]bool
	others := false
	for n := 0; n == 0 || len(b) > 0; n++ {
		p, rest, err := NextPart(b)
		switch {
		case err != nil:
			return err
		case n == wire.MaxParts:
			return fmt.Errorf("%w: a change has too many parts", ErrFormat)
		case p.Do != wire.DoEmpty:
			others = true
		case others || emptied[p.DB]:
			return fmt.Errorf("%w: a change empties a database late", ErrFormat)
		default:
			emptied[p.DB] = true
		}
		b = rest
	}
	return nil
}

// Parts gives the parts in the Data of a Change, up to one that can't be read: [NextOp] refuses such.
func Parts(data []byte) iter.Seq[Part] {
	return func(yield func(Part) bool) {
		for len(data) > 0 {
			p, rest, err := NextPart(data)
			if err != nil || !yield(p) {
				return
			}
			data = rest
		}
	}
}

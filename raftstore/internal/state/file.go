package state

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// ErrForeign matches the error for a state file that this program did not write, or can't read.
var ErrForeign = errors.New("not a distcache state file")

var (
	sessionsBucket = []byte("sessions")
	metaBucket     = []byte("meta")

	formatKey  = []byte("format")
	appliedKey = []byte("applied") // index, term
	clockKey   = []byte("clock")   // last stamp, last sequence, the client sessions' clock

	formats     = allFormats()
	formatValue = formats[0]
)

const formatTitle = "distcache state " // and a number

// What a file has had besides plain sessions of one generation, as an element of formats.
const (
	sealedFormat = 1 // sealed sessions
	spacesFormat = 2 // these, records, and several generations
	levelFormat  = 3 // this one and those behind it: the same, and a level above the first
)

func allFormats() (all [][]byte) {
	numbers := []int{5, 6, 7}
	for l := level.First + 1; l <= level.Newest; l++ {
		numbers = append(numbers, l)
	}
	for _, n := range numbers {
		all = append(all, fmt.Append(nil, formatTitle, n))
	}
	return all
}

// formatOf is the least format of a file with a level.
func formatOf(l int) int {
	if l == level.First {
		return 0
	}
	return levelFormat + l - level.First - 1
}

// levelOf is the level of a file with a format.
func levelOf(format int) int { return max(level.First, level.First+1+format-levelFormat) }

const keySize = 16

func sessionKey(expiry, seq uint64) (k [keySize]byte) {
	binary.BigEndian.PutUint64(k[:], expiry)
	binary.BigEndian.PutUint64(k[8:], seq)
	return k
}

// openFile opens the state file that read has just read. An empty one is made ours.
func openFile(path string, empty bool) (*bbolt.DB, error) {
	db, err := boltfile.OpenChecked(path)
	if err != nil || !empty {
		return db, err
	}
	err = boltfile.Update(db, path, func(tx *bbolt.Tx) error {
		if _, err := tx.CreateBucket(sessionsBucket); err != nil {
			return err
		}
		b, err := tx.CreateBucket(metaBucket)
		if err != nil {
			return err
		}
		return b.Put(formatKey, formatValue)
	})
	if err != nil {
		// What is left would be taken for another program's file.
		return nil, errors.Join(fmt.Errorf("state file %s: %w", path, err), db.Close(), os.Remove(path))
	}
	return db, nil
}

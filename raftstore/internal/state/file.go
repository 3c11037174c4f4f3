package state

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// ErrForeign is wrapped by errors for a state file that distcache did not write, or whose format is not supported.
var ErrForeign = errors.New("damaged, or not a distcache state file")

var (
	sessionsBucket = []byte("sessions")
	metaBucket     = []byte("meta")
	fileLayout     = boltfile.Layout{AnyOrder: sessionsBucket, OutOfLine: sessionsBucket}

	formatKey = []byte("format")
	// appliedKey is the meta bucket's key for the index and term of the last applied log entry.
	appliedKey = []byte("applied")
	// clockKey is the meta bucket's key for the log time, the last sequence number and the client session clock.
	clockKey = []byte("clock")

	formats     = allFormats()
	formatValue = formats[0]
)

// formatTitle is the text that precedes the number in a state file's format string.
const formatTitle = "distcache state "

// These constants identify state file formats, as indexes into the slice named formats. The oldest format, 0, holds
// only unencrypted sessions. A file is upgraded to a newer format when it first uses a feature of that format.
const (
	sealedFormat = 1 // sealedFormat is the first state file format that can hold encrypted sessions.
	// spacesFormat is the first state file format that supports Redis and memcached records, and emptying or restoring
	// a whole namespace.
	spacesFormat = 2
	// levelFormat is the state file format of a cluster at format level level.First+1. Each further level has the next
	// format.
	levelFormat = 3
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

// formatOf returns the oldest state file format that a cluster at format level l may use. The result is an index into
// the slice named formats.
func formatOf(l int) int {
	if l == level.First {
		return 0
	}
	return levelFormat + l - level.First - 1
}

// levelOf returns the cluster format level that goes with a state file format. The argument is an index into the slice
// named formats.
func levelOf(format int) int { return max(level.First, level.First+1+format-levelFormat) }

// parseFormat returns the index of a format string in the slice named formats, or -1 if it is not supported.
func parseFormat(value []byte) int {
	return slices.IndexFunc(formats, func(f []byte) bool { return bytes.Equal(value, f) })
}

// allowsOutOfLine reports whether the file's format, as tx has read or written it, allows values that are out of line.
// Earlier releases cannot read them.
func allowsOutOfLine(tx *bbolt.Tx) bool {
	return parseFormat(tx.Bucket(metaBucket).Get(formatKey)) >= formatOf(level.OutOfLine)
}

const keySize = 16

func sessionKey(expiry, seq uint64) (k [keySize]byte) {
	binary.BigEndian.PutUint64(k[:], expiry)
	binary.BigEndian.PutUint64(k[8:], seq)
	return k
}

// splitKey is the inverse of sessionKey.
func splitKey(k []byte) (expiry, seq uint64) {
	return binary.BigEndian.Uint64(k), binary.BigEndian.Uint64(k[8:])
}

// openFile opens a state file that has already been validated. If empty is true, it creates the buckets and writes the
// format.
func openFile(path string, empty bool) (*bbolt.DB, error) {
	db, err := boltfile.OpenChecked(path)
	if err != nil || !empty {
		return db, err
	}
	err = boltfile.Update(db, func(tx *bbolt.Tx) error {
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
		// Remove the partly initialized file, which would later be mistaken for another program's file.
		return nil, errors.Join(fmt.Errorf("state file %s: %w", path, err), db.Close(), os.Remove(path))
	}
	return db, nil
}

// A readAdvice remembers the file, and its size, for which the kernel was last told how far to read ahead.
type readAdvice struct {
	db   *bbolt.DB
	size int64
}

// update calls boltfile.AdviseReads if the file db has grown or been replaced since the previous call.
func (a *readAdvice) update(db *bbolt.DB) {
	_ = boltfile.View(db, func(tx *bbolt.Tx) error { // The advice is only an optimization, so errors do not matter.
		current := readAdvice{db, tx.Size()}
		if *a != current {
			*a = current
			boltfile.AdviseReads(tx)
		}
		return nil
	})
}

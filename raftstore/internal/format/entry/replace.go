package entry

import (
	"encoding/binary"
	"fmt"

	"github.com/distcache/distcache/raftstore/internal/format/backup"
)

const replaceSize = 9

// AppendReplace appends the arguments of a Replace operation, which completes a backup restore, to dst. The argument
// count (8 big-endian bytes) is the number of items that the restore must have delivered. The argument discard (1 byte)
// allows the restore to overwrite a store that is not empty.
func AppendReplace(dst []byte, count uint64, discard bool) []byte {
	flag := byte(0)
	if discard {
		flag = 1
	}
	return append(binary.BigEndian.AppendUint64(dst, count), flag)
}

// ParseReplace decodes the Data of a Replace operation that NextOp has accepted.
func ParseReplace(b []byte) (count uint64, discard bool) {
	return binary.BigEndian.Uint64(b), b[8] == 1
}

// checkData returns an error if the Data of a Stage, Replace or Change operation is malformed.
func (op *Op) checkData() error {
	switch op.Kind {
	case Stage:
		if err := backup.Check(op.Data); err != nil {
			return fmt.Errorf("%w: %w", ErrFormat, err)
		}
	case Change:
		return CheckChange(op.Data)
	case Replace:
		if len(op.Data) != replaceSize || op.Data[8] > 1 {
			return fmt.Errorf("%w: a REPLACE operation has an invalid data length or discard flag", ErrFormat)
		}
	}
	return nil
}

package entry

import (
	"encoding/binary"
	"fmt"

	"github.com/distcache/distcache/raftstore/internal/format/backup"
)

const replaceSize = 9

// AppendReplace appends a Replace's Data: how many sessions must have been staged, and whether those that are there are
// given up. Without that, there must be none.
func AppendReplace(dst []byte, count uint64, discard bool) []byte {
	flag := byte(0)
	if discard {
		flag = 1
	}
	return append(binary.BigEndian.AppendUint64(dst, count), flag)
}

// ParseReplace reads the Data of a Replace that NextOp has read.
func ParseReplace(b []byte) (count uint64, discard bool) {
	return binary.BigEndian.Uint64(b), b[8] == 1
}

// checkData tells whether the Data of a Stage, a Replace or a Change can be read.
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
			return fmt.Errorf("%w: a replacement is malformed", ErrFormat)
		}
	}
	return nil
}

package backup

import (
	"fmt"
	"io"
	"regexp"
)

// This file explains an intact backup that is embedded in other data, such as the messages that 2>&1 or nohup add to a
// redirected backup. A Reader refuses such input, because the other data may be a newer backup.

// backupStart matches the first line of a backup, and the high byte of the first block's length.
var backupStart = regexp.MustCompile(title + `[0-9]{1,3}\n\x00`)

// findStart returns the offset at which a backup begins within the next blockBytes of the input, or -1.
func (r *Reader) findStart() int {
	ahead, _ := r.r.Peek(blockBytes) // After an error, search the bytes that have arrived.
	match := backupStart.FindIndex(ahead)
	if match == nil {
		return -1
	}
	return match[0]
}

// foreignError returns the error for input that does not begin with a backup. If a backup begins later, foreignError
// reads all of it, to learn whether it is intact and where it ends.
func (r *Reader) foreignError() error {
	start := r.findStart()
	if start <= 0 {
		return errFirstLine
	}
	if _, err := r.r.Discard(start); err != nil {
		return err
	}
	err := r.readHeader()
	var item Record
	for err == nil {
		err = r.next(&item)
	}
	if err != io.EOF {
		return fmt.Errorf("%w: after %d bytes of other data: %w", ErrForeign, start, err)
	}
	return fmt.Errorf("%w: unexpected data before the first line; %s", ErrForeign, r.cutAdvice(start))
}

// checkNothingFollows returns io.EOF if the input ends with the backup that r has read.
func (r *Reader) checkNothingFollows() error {
	if _, err := r.r.Peek(1); err != nil {
		return err
	}
	return fmt.Errorf("%w: unexpected data after the end block; %s", ErrDamaged, r.cutAdvice(0))
}

// cutAdvice says how to extract the backup that r has read, which began at the offset start.
func (r *Reader) cutAdvice(start int) string {
	first := int64(start) + 1 // The tail command counts from 1.
	after := first + r.size
	where := fmt.Sprintf("bytes %d to %d are an intact backup", first, after-1)
	if next := r.findStart(); next >= 0 {
		where = fmt.Sprintf("another backup begins at byte %d, and %s", after+int64(next), where)
	}
	return fmt.Sprintf("%s; cut it out with: (umask 077; tail -c +%d FILE | head -c %d >NEWFILE)", where, first, r.size)
}

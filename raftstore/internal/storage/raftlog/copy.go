package raftlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
	"github.com/distcache/distcache/raftstore/internal/storage/walfile"
)

// copyEntries and copyBytes limit how much is copied in one write when the log is converted to another file format.
const (
	copyEntries = 512
	copyBytes   = 1 << 20
)

// copy copies the log's entries and stable store values (term, vote and owner) to a log in the new file format, and
// fsyncs it.
func (c *conversion) copy(ctx context.Context) (err error) {
	keys, err := c.keys()
	if err != nil {
		return err
	}
	src, dst, done, err := c.open()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, done(), fsutil.SyncDir(c.dir)) }()
	if err := c.copyValues(src, dst, keys); err != nil {
		return err
	}
	if err := c.findEntries(ctx, src); err != nil {
		return err
	}
	var batch []*raft.Log
	size := 0
	for i := c.First; c.Entries > 0 && i <= c.Last; i++ {
		if err := ctx.Err(); err != nil {
			return err
		}
		e := new(raft.Log)
		if err := src.GetLog(i, e); err != nil {
			return fmt.Errorf("log entry %d: %w", i, err)
		}
		batch = append(batch, e)
		size += len(e.Data)
		c.Bytes += int64(len(e.Data))
		if i == c.Last || len(batch) == copyEntries || size >= copyBytes {
			if err := dst.StoreLogs(batch); err != nil {
				return err
			}
			batch, size = batch[:0], 0
		}
	}
	return nil
}

// verify reads the entire converted log and compares it with the original.
func (c *conversion) verify(ctx context.Context) (err error) {
	src, dst, done, err := c.open()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, done()) }()
	first, err := dst.FirstIndex()
	if err != nil {
		return err
	}
	last, err := dst.LastIndex()
	if err != nil {
		return err
	}
	if first != c.First || last != c.Last {
		return fmt.Errorf("converted log has entries %d to %d, want %d to %d", first, last, c.First, c.Last)
	}
	for _, key := range stableKeys {
		if same, err := sameValue(src, dst, key); err != nil || !same {
			return errors.Join(fmt.Errorf("the converted log has a different value for %s than the original", key), err)
		}
	}
	for i := first; c.Entries > 0 && i <= last; i++ {
		if err := ctx.Err(); err != nil {
			return err
		}
		var a, b raft.Log
		if err := errors.Join(src.GetLog(i, &a), dst.GetLog(i, &b)); err != nil {
			return fmt.Errorf("log entry %d: %w", i, err)
		}
		samePosition := a.Index == i && b.Index == i && a.Term == b.Term
		sameContents := a.Type == b.Type && bytes.Equal(a.Data, b.Data) && bytes.Equal(a.Extensions, b.Extensions)
		if !samePosition || !sameContents || !a.AppendedAt.Equal(b.AppendedAt) {
			return fmt.Errorf("the converted log differs at entry %d from the original", i)
		}
	}
	return nil
}

// open opens the original log (src) and the converted copy (dst). done closes both.
func (c *conversion) open() (src, dst *disk, done func() error, err error) {
	src, err = openDisk(c.path(c.From, ""), Options{Kind: c.From})
	if err != nil {
		return nil, nil, nil, err
	}
	dst, err = openDisk(c.path(c.To, newSuffix), Options{Kind: c.To})
	if err != nil {
		return nil, nil, nil, errors.Join(err, src.Close())
	}
	return src, dst, func() error { return errors.Join(src.Close(), dst.Close()) }, nil
}

// findEntries determines the range of log entries to copy, and stores it in c. A received snapshot can leave a gap in
// the indexes of a bbolt log. Only the entries after the newest gap are copied, so the newest snapshot must cover that
// gap.
func (c *conversion) findEntries(ctx context.Context, src *disk) error {
	first, err := src.FirstIndex()
	if err != nil {
		return err
	}
	last, err := src.LastIndex()
	if err != nil || last == 0 {
		return err
	}
	begin := last
	for begin > first {
		if err := ctx.Err(); err != nil {
			return err
		}
		err := src.GetLog(begin-1, new(raft.Log))
		if errors.Is(err, raft.ErrLogNotFound) {
			break
		}
		if err != nil {
			return fmt.Errorf("log entry %d: %w", begin-1, err)
		}
		begin--
	}
	if begin > first {
		newest, err := c.newest()
		if err != nil {
			return err
		}
		if newest < begin-1 {
			return fmt.Errorf("%w: entry %d is missing, and the newest snapshot covers entries up to %d only",
				boltfile.ErrDamaged, begin-1, newest)
		}
	}
	c.First = begin
	c.Last = last
	c.Entries = last - begin + 1
	return nil
}

// stableKeys lists all keys that the log's stable store may hold: Raft's term and vote, the ID of the server that
// owns the log, and the log's recorded end.
var stableKeys = []string{"CurrentTerm", string(voteKey), voteTermKey, voteCandidateKey, string(ownerKey),
	string(endKey)}

// copyValues copies the stable store values with the given keys from src to dst. It fails on an unknown key rather than
// risk losing its value.
func (c *conversion) copyValues(src, dst *disk, keys []string) (err error) {
	for _, key := range keys {
		if !slices.Contains(stableKeys, key) {
			return fmt.Errorf("the log has the unknown key %q, which this version cannot convert", key)
		}
		v, err := src.Get([]byte(key))
		if err == nil {
			err = dst.Set([]byte(key), v)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
	}
	c.Term, err = src.term()
	return err
}

// sameValue reports whether src and dst have the same stable store value for key.
func sameValue(src, dst *disk, key string) (bool, error) {
	a, err := src.Get([]byte(key))
	b, err2 := dst.Get([]byte(key))
	return bytes.Equal(a, b), errors.Join(err, err2)
}

// keys returns the keys in the original log's stable store. The log must not be open.
func (c *conversion) keys() ([]string, error) {
	if c.From == WAL {
		return walfile.Keys(c.path(c.From, ""))
	}
	return boltfile.Keys(c.path(c.From, ""), "conf")
}

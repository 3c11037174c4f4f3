package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"sync/atomic"

	"github.com/distcache/distcache/internal/app/config"
	"github.com/distcache/distcache/internal/base/bytesize"
	"github.com/distcache/distcache/raftstore"
)

func restoreCommand() *command {
	return &command{
		name:     "restore",
		operands: "FILE|- [-discard]",
		summary:  "put the sessions of a backup into a cluster",
		about: `Puts the sessions and records of a backup into this node's cluster, on all nodes at once. Those that
have expired by the cluster's time are left out. A cluster that has data refuses, also if some come
meanwhile. With -discard these data are lost.

A file that is damaged, or no backup, is refused before anything has changed. Clients see nothing of
the backup until the command has succeeded, then all of it. If it is interrupted, nothing has changed;
a change of the leader does not interrupt it. What was removed after the backup was made is back.

Sealed data are of use only with the same seal key: a node whose key can't open them refuses.`,
		flags: []string{"discard"},
		interrupted: "If the last of the file had been sent, the restore may still take place: \"" + program +
			" status\" shows how many sessions there are. Otherwise nothing has changed.",
		run: restore,
	}
}

func restore(ctx context.Context, c *call) error {
	if len(c.operands) != 1 || c.operands[0] == "" {
		return config.Usagef("restore takes one file, or - for standard input")
	}
	path := c.operands[0]
	f, err := openBackup(path)
	if err != nil {
		return err
	}
	defer f.Close()
	var all int64
	if fi, err := f.Stat(); err == nil && fi.Mode().IsRegular() {
		all = fi.Size()
		if _, err := c.readBackup(ctx, f); err != nil {
			return fmt.Errorf("%s: %w", sanitize(path), err)
		}
		if _, err := f.Seek(0, io.SeekStart); err != nil {
			return err
		}
	}
	done, err := c.node.Restore(ctx, c.uploadReader(f, all), c.discard)
	c.clearProgress()
	if err != nil {
		return err
	}
	return c.printRestored(ctx, done)
}

// sent shows how much of a file has been read.
func (c *call) uploadReader(f *os.File, size int64) io.Reader {
	show := c.progressPrinter(func(n uint64) string {
		if size == 0 {
			return bytesize.Format(int64(n)) + " sent"
		}
		return fmt.Sprintf("%d%% of %s sent", int64(n)*100/size, bytesize.Format(size))
	})
	r := watchedReader{f, &c.activity} // it has no Close method, so the HTTP client leaves f open
	if show == nil {
		return r
	}
	return &countingReader{r: r, show: show}
}

type countingReader struct {
	r    io.Reader
	n    atomic.Uint64
	show func(uint64)
}

func (c *countingReader) Read(b []byte) (int, error) {
	n, err := c.r.Read(b)
	c.show(c.n.Add(uint64(n)))
	return n, err
}

func (c *call) printRestored(ctx context.Context, done raftstore.Restored) error {
	if c.json {
		return c.printJSON(done)
	}
	there := fmt.Sprintf("%d sessions and records", done.Sessions)
	if s, err := c.node.Status(ctx); err == nil && s.Records <= done.Sessions {
		there = formatCounts(uint64(done.Sessions-s.Records), uint64(s.Records))
	}
	return c.printSuccess("%s are there. %d of the backup had expired.", there, done.Read-uint64(done.Sessions))
}

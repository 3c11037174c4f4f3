package raftlog

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
	"github.com/distcache/distcache/raftstore/internal/format/recovery"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/storage/boltlog"
	"github.com/distcache/distcache/raftstore/internal/storage/walfile"
)

var (
	// ErrForeign means that this node cannot use the data directory: for example, the directory belongs to another
	// node, or its log has a different file format.
	ErrForeign = errors.New("unusable data directory")
	// ErrDisk is returned, and passed to Options.Fail, when a write to the log fails or times out.
	ErrDisk = errors.New("disk failed")
	// ErrDamaged means that data in the log cannot be decoded or fails its checksum. It wraps ErrDisk.
	ErrDamaged = fmt.Errorf("%w", ErrDisk)
)

// Options configures Open. Dir is required.
type Options struct {
	Dir    string
	Kind   Kind
	Self   serverid.ID  // Self is the ID of the server that owns the log.
	Logger hclog.Logger // Logger receives log messages. If nil, they are discarded.
	// DiskTimeout is how long a write may take before Fail is called. Zero means no limit.
	DiskTimeout time.Duration
	Covered     func() uint64 // Covered, if not nil, returns the last log index that a snapshot covers.
	// RecordsEnd, if not nil, reports whether Close may record where the log ends; see damage.go.
	RecordsEnd func() bool
	// Recovered describes the cluster's recovery from quorum loss, or is nil if there was none.
	Recovered *recovery.Recovery
	// Look is true if the caller is a tool that only inspects the log. Open then does not compact the log, because a
	// tool run as root would leave a new file that is owned by root.
	Look bool

	Fail func(error) // Fail, if not nil, is called when a disk error forces the node to stop.
	// Wrote, if not nil, is called after each write with the size of its entries and its duration.
	Wrote func(bytes int, took time.Duration)
	// SpareMemory, if not nil, returns how many bytes the cache of recent entries may take. It must not block.
	SpareMemory func() int64

	// OpenFiles opens the storage backend. If nil, the package's OpenFiles function is used.
	OpenFiles func(path string, opts Options) (Files, error)

	custom bool // custom is true if the caller supplied OpenFiles.
	// compact enables compacting a bbolt file that is more than half free. It is off while the log is converted to
	// another file format. A conversion may run as root, and the compacted file would then be owned by root.
	compact bool
}

// Open opens or creates the log in opts.Dir, after completing or rolling back any interrupted Convert. It returns
// ErrForeign if the directory has a log of the other kind, or two logs.
func Open(opts Options) (*Log, error) {
	own, err := findLog(opts.Dir, opts.Kind)
	if err != nil {
		return nil, wrapLogError(err)
	}
	opts.compact = !opts.Look
	d, err := openDisk(filepath.Join(opts.Dir, opts.Kind.File()), opts)
	if err == nil && !own {
		if err = fsutil.SyncDir(opts.Dir); err != nil {
			err = errors.Join(err, d.Close())
		}
	}
	if err != nil {
		return nil, wrapLogError(asDamaged(err))
	}
	return newLog(d, opts), nil
}

// An OtherKindError reports that the log in Dir does not have the requested file format. It wraps ErrForeign.
type OtherKindError struct {
	Dir  string
	Kind Kind // Kind is the format of the existing log.
}

func (e *OtherKindError) Error() string {
	return fmt.Sprintf("%v: the raft log in %s is of kind %s, not %s", ErrForeign, e.Dir, e.Kind, e.Kind.other())
}

// ExistingKind implements nodeerr.LogKindError.
func (e *OtherKindError) ExistingKind() string { return e.Kind.String() }

func (e *OtherKindError) Unwrap() error { return ErrForeign }

// wrapLogError prefixes err with "raft log:". It returns nil and ErrForeign errors unchanged, since the latter already
// name their subject.
func wrapLogError(err error) error {
	if err == nil || errors.Is(err, ErrForeign) {
		return err
	}
	return fmt.Errorf("raft log: %w", err)
}

// findLog cleans up any interrupted conversion and reports whether dir has a log of the given kind. It fails if dir has
// a log of the other kind.
func findLog(dir string, kind Kind) (own bool, err error) {
	if err := finishConversion(dir); err != nil {
		return false, err
	}
	return lookFor(dir, kind)
}

// CheckKind returns an error wrapping ErrForeign if the Raft log in dir has a file format other than kind.
func CheckKind(dir string, kind Kind) error {
	_, err := lookFor(dir, kind)
	return err
}

func lookFor(dir string, kind Kind) (own bool, err error) {
	other, err := fsutil.Exists(filepath.Join(dir, kind.other().File()))
	if err != nil {
		return false, err
	}
	own, err = fsutil.Exists(filepath.Join(dir, kind.File()))
	switch {
	case err != nil:
		return false, err
	case other && own:
		return false, twoLogs(dir)
	case other:
		return false, &OtherKindError{Dir: dir, Kind: kind.other()}
	}
	return own, nil
}

// KindOf returns the kind of the log in dir, after completing or rolling back any interrupted Convert.
func KindOf(dir string) (Kind, error) {
	own, err := findLog(dir, Bolt)
	var other *OtherKindError
	switch {
	case errors.As(err, &other):
		return other.Kind, nil
	case err != nil:
		return Bolt, wrapLogError(err)
	case !own:
		return Bolt, VotesLost(Bolt)
	}
	return Bolt, nil
}

// twoLogs returns the error for a directory that has both a bbolt and a WAL log. A conversion never leaves that state.
func twoLogs(dir string) error {
	return fmt.Errorf("%w: %s has two raft logs, %s and %s, but must have exactly one: "+
		"remove the log that does not belong to this node", ErrForeign, dir, Bolt.File(), WAL.File())
}

// OpenFiles opens or creates the storage backend of kind opts.Kind at path.
func OpenFiles(path string, opts Options) (Files, error) {
	var stable stableCheck
	if opts.Kind == WAL {
		return walfile.Open(path, walfile.Options{Logger: opts.Logger, Covered: opts.Covered, CheckValue: stable.visit,
			Synced: func() uint64 { return stable.end }})
	}
	return boltlog.Open(path, boltlog.Options{Logger: opts.Logger, Compact: opts.compact, CheckValue: stable.visit})
}

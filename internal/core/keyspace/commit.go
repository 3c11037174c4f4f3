package keyspace

import (
	"math/rand/v2"
	"slices"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A commit has what a batch changes.
type commit struct {
	parts         []wire.Part
	entries       []*entry // of the parts, nil for an emptied database
	changes       int      // parts that do not only check
	unconditional bool     // there is no condition
	size          int
}

func (c *commit) add(p wire.Part, e *entry) {
	const overhead = 32
	c.parts, c.entries = append(c.parts, p), append(c.entries, e)
	c.size += overhead + len(p.Key) + len(p.Value)
	c.unconditional = c.unconditional && p.If.If == wire.Always
	if p.Do != wire.DoCheck {
		c.changes++
	}
}

func (b *batch) changes() commit {
	c := commit{unconditional: true}
	for db, emptied := range b.emptied {
		if emptied {
			c.add(wire.Part{Do: wire.DoEmpty, DB: uint8(db)}, nil)
		}
	}
	for _, e := range b.entries {
		p := wire.Part{Do: wire.DoCheck, DB: e.name.DB}
		if e.inReadSet {
			p.If = wire.Condition{If: wire.IfAbsent}
			if e.version != 0 {
				p.If = wire.Condition{If: wire.IfVersion, Version: e.version}
			}
		}
		switch {
		case !e.changed:
		case e.current != nil:
			p.Do, p.Record = wire.DoStore, *e.current
			p.KeepExpiry = e.inReadSet && e.version != 0 && p.Timeout == e.ttl
		case b.emptied[e.name.DB], e.inReadSet && e.version == 0: // The commit itself ensures that the record is absent.
		default:
			p.Do = wire.DoErase
		}
		if p.Do != wire.DoCheck || e.inReadSet {
			p.Key = []byte(e.name.Key)
			c.add(p, e)
		}
	}
	return c
}

// commit establishes the batch's linearization point (invariants 3 and 4). It returns errConflict if the read set is no
// longer valid.
func (b *batch) commit() error {
	c := b.changes()
	switch {
	case c.changes == 0 && b.needsValidation(&c):
		return b.validate(&c)
	case c.changes == 0:
		return nil
	case c.fits():
		b.claimReservation(&c)
		return b.send(&c)
	case !c.unconditional || b.shared:
		return ErrTooLarge
	}
	b.releaseReservation(b.ctx)
	return b.commitInPieces(&c)
}

// fits reports whether the store accepts c as one commit.
func (c *commit) fits() bool { return len(c.parts) <= wire.MaxParts && c.size <= wire.MaxChange }

// needsValidation reports whether the read set of a batch without changes has to be read again (invariant 4).
func (b *batch) needsValidation(c *commit) bool {
	if b.late {
		return true
	}
	return b.readCount > 1 && len(c.parts) > 1 && (len(c.parts) <= wire.MaxParts || b.shared)
}

// validate reads the versions of the read set again, and returns errConflict if one has changed.
func (b *batch) validate(c *commit) error {
	for entries := range slices.Chunk(c.entries, wire.MaxParts) {
		names := make([]store.Name, len(entries))
		for i, e := range entries {
			names[i] = e.name
		}
		current, err := b.fetch(names, 0)
		if err != nil {
			return err
		}
		for i, r := range current {
			if r.Version != entries[i].version {
				return errConflict
			}
		}
	}
	return nil
}

// pieces commits what is too large for one commit, and has no condition, in several. Clients send thousands of records
// in what they call a transaction only to save time.
func (b *batch) commitInPieces(c *commit) error {
	for from := 0; from < len(c.parts); {
		piece, first := commit{unconditional: true}, from == 0
		for ; from < len(c.parts) && len(piece.parts) < wire.MaxParts; from++ {
			if p := c.parts[from]; piece.size+len(p.Value) < wire.MaxChange/2 || len(piece.parts) == 0 {
				piece.add(p, c.entries[from])
				continue
			}
			break
		}
		if err := b.send(&piece); err != nil {
			if !first {
				return wire.Disconnected // invariant 6
			}
			return err
		}
	}
	return nil
}

// stored replaces the provisional versions of the stored records by the real ones. version is that of the last record.
func (c *commit) setVersions(version uint64) {
	for i := len(c.parts) - 1; i >= 0; i-- {
		if c.parts[i].Do == wire.DoStore {
			c.entries[i].current.Version = version
			version--
		}
	}
}

// unseen returns a provisional version, which no stored record has. A record keeps it if a later work of the same batch
// replaces the record.
func provisionalVersion() uint64 { return rand.Uint64() | 1<<63 }

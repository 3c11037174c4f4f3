package keyspace

import (
	"math/rand/v2"
	"slices"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A commit has what a batch changes.
type commit struct {
	parts   []wire.Part
	entries []*entry // of the parts, nil for an emptied database
	changes int      // parts that do not only check
	plain   bool     // there is no condition
	size    int
}

func (c *commit) add(p wire.Part, e *entry) {
	const overhead = 32
	c.parts, c.entries = append(c.parts, p), append(c.entries, e)
	c.size += overhead + len(p.Key) + len(p.Value)
	c.plain = c.plain && p.If.If == wire.Always
	if p.Do != wire.DoCheck {
		c.changes++
	}
}

func (b *batch) changes() commit {
	c := commit{plain: true}
	for db, emptied := range b.emptied {
		if emptied {
			c.add(wire.Part{Do: wire.DoEmpty, DB: uint8(db)}, nil)
		}
	}
	for _, e := range b.list {
		p := wire.Part{Do: wire.DoCheck, DB: e.name.DB}
		if e.needed {
			p.If = wire.Condition{If: wire.IfAbsent}
			if e.version != 0 {
				p.If = wire.Condition{If: wire.IfVersion, Version: e.version}
			}
		}
		switch {
		case !e.changed:
		case e.now != nil:
			p.Do, p.Record = wire.DoStore, *e.now
			p.KeepExpiry = e.needed && e.version != 0 && p.Timeout == e.left
		case b.emptied[e.name.DB], e.needed && e.version == 0: // The commit itself ensures that the record is absent.
		default:
			p.Do = wire.DoErase
		}
		if p.Do != wire.DoCheck || e.needed {
			p.Key = []byte(e.name.Key)
			c.add(p, e)
		}
	}
	return c
}

// commit establishes the batch's linearization point (invariants 3 and 4). It returns errAgain if the read set is no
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
	case !c.plain || b.shared:
		return ErrLarge
	}
	b.releaseReservation(b.ctx)
	return b.pieces(&c)
}

// fits reports whether the store accepts c as one commit.
func (c *commit) fits() bool { return len(c.parts) <= wire.MaxParts && c.size <= wire.MaxChange }

// needsValidation reports whether the read set of a batch without changes has to be read again (invariant 4).
func (b *batch) needsValidation(c *commit) bool {
	if b.late {
		return true
	}
	return b.moments > 1 && len(c.parts) > 1 && (len(c.parts) <= wire.MaxParts || b.shared)
}

// validate reads the versions of the read set again, and returns errAgain if one has changed.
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
				return errAgain
			}
		}
	}
	return nil
}

// pieces commits what is too large for one commit, and has no condition, in several. Clients send thousands of records
// in what they call a transaction only to save time.
func (b *batch) pieces(c *commit) error {
	for from := 0; from < len(c.parts); {
		piece, first := commit{plain: true}, from == 0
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
func (c *commit) stored(version uint64) {
	for i := len(c.parts) - 1; i >= 0; i-- {
		if c.parts[i].Do == wire.DoStore {
			c.entries[i].now.Version = version
			version--
		}
	}
}

// unseen returns a provisional version, which no stored record has. A record keeps it if a later work of the same batch
// replaces the record.
func unseen() uint64 { return rand.Uint64() | 1<<63 }

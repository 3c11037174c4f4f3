package state

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/raftstore/internal/format/recovery"
	"github.com/distcache/distcache/wire"
)

// A Space is a namespace: what is in one has nothing to do with what has the same id in another.
type Space int

// The namespaces: sessions, and the databases of records one after the other.
const (
	Sessions Space = iota
	Records        // of database 0
)

// Database is the namespace of the records of a database.
func Database(n uint8) Space { return Records + Space(n) }

// DB is the database of a namespace of records.
func (in Space) DB() uint8 { return uint8(in - Records) }

// A space holds the items of a namespace, which are sessions or records.
type space struct {
	generation uint64 // see generationOf
	index      *index
	unflushed  map[ref][]byte // the values of items that are not in the file yet
	sealedBy   [256]int       // how many items each ring has sealed, see ringNumbers

	internal map[string][]byte // the values of all internal records, by key; see internal.go
}

func newSpace(at Space, generation uint64) *space {
	s := &space{generation: generation, index: newIndex(), unflushed: make(map[ref][]byte),
		internal: make(map[string][]byte)}
	if at != Sessions {
		s.index.scans = newScanOrder()
	}
	return s
}

// spaces are all namespaces. A database other than 0 is nil before it has a record.
type spaces [1 + wire.Databases]*space

// all gives the namespaces that are there.
func (s *spaces) all(yield func(Space, *space) bool) {
	for at, in := range s {
		if in != nil && !yield(Space(at), in) {
			return
		}
	}
}

func (s *spaces) len() (n int) {
	for _, in := range s {
		if in != nil {
			n += in.index.len()
		}
	}
	return n
}

// live tells whether there is an item that has not expired by now.
func (s *spaces) live(now uint64) bool {
	for _, in := range s.all {
		for _, r := range slices.Backward(in.index.order) { // what expires late is rather at the end
			if in.index.at(r).expiry > now {
				return true
			}
		}
	}
	return false
}

// bytes is the size of all ids and data.
func (s *spaces) bytes() (n uint64) {
	for _, in := range s {
		if in != nil {
			n += in.index.bytes
		}
	}
	return n
}

// plain is the number of items whose data are not sealed.
func (s *spaces) plain() (n int) {
	for _, in := range s.all {
		n += in.sealedBy[0]
	}
	return n
}

// next gives the item that expires first, 0 if there is none.
func (s *spaces) next() (in *space, r ref) { return first(s[:], (*index).next) }

// first gives the item that expires first in these namespaces. next chooses the candidate of each namespace.
func first(of []*space, next func(*index) ref) (in *space, r ref) {
	for _, s := range of {
		if s == nil {
			continue
		}
		if q := next(s.index); q != 0 && (r == 0 || s.index.at(q).before(in.index.at(r))) {
			in, r = s, q
		}
	}
	return in, r
}

// evictionCandidate gives the item that goes first when there is no room: a session as long as there is one, whose loss costs
// a handshake. A record may be a lock, which somebody counts on, however soon it expires.
func (c *contents) evictionCandidate() (in *space, r ref) {
	s := &c.spaces
	if r := s[Sessions].index.next(); r != 0 {
		return s[Sessions], r
	}
	if c.protects() {
		return first(s[Records:], (*index).nextOfClients)
	}
	return first(s[Records:], (*index).next)
}

// at is the namespace of a generation, if there is one.
func (s *spaces) at(generation uint64) (at Space, there bool) {
	for at, in := range s {
		if in != nil && in.generation == generation {
			return Space(at), true
		}
	}
	return 0, false
}

// of is the space of a generation, nil if there is none.
func (s *spaces) of(generation uint64) *space {
	if at, there := s.at(generation); there {
		return s[at]
	}
	return nil
}

// never is the expiry of a record without one.
const never = math.MaxUint64

// A whole namespace can be emptied or replaced at once. For that, its items have a generation in common, the upper bits
// of their sequence numbers. What belongs to no space's generation is not there, and is deleted from the file piece by
// piece: see sweep. So applying such an operation takes no longer with a million items.

// generationBits is the length of a generation's number; the rest of a sequence number counts what was stored, and is a
// record's version. The numbers begin anew after 65535. Apply waits where the file may still have items of the
// generation that had a number before: they would be there again after a restart.
const (
	generationBits     = 16
	allGenerations     = 1 << generationBits
	minFreeGenerations = allGenerations / 2 // more than one log entry begins
)

func generationOf(seq uint64) uint64 { return seq >> (64 - generationBits) }

func seqOf(generation, version uint64) uint64 { return generation<<(64-generationBits) | version }

func versionOf(seq uint64) uint64 { return seq << generationBits >> generationBits }

// versionsPerMs is how many versions there are for a millisecond of the log's time, more than a cluster ever gives.
const versionsPerMs = 32

const (
	maxVersionTime = 1 << 42                                // ms since 1970, in 2109; half of all versions are left then
	maxSeq         = maxVersionTime * versionsPerMs * 3 / 2 // that a file may have; a cluster never stores so much
)

// syncVersionsToTime leaves out the versions that other states may have given to records before the log's present time: one
// that had more of the log before a recovery, or the one of which a backup was made. Somebody may still have one.
func (m *Machine) syncVersionsToTime() {
	m.c.seq = max(m.c.seq, min(m.c.stamp, maxVersionTime)*versionsPerMs)
}

// recoveryVersionGap is how many versions SkipVersions leaves out: more than a cluster gives beyond versionsPerMs while a member is
// away. A hundred recoveries leave enough.
const recoveryVersionGap = 1 << 40

// SkipVersions has the state go on, after a log entry that there never was, with versions that no other state of this
// cluster has given, and writes it to the file.
func (m *Machine) SkipVersions(index, term uint64) error {
	m.mu.Lock()
	if m.err == nil {
		m.skipVersions()
		m.advance(index, term)
	}
	m.mu.Unlock()
	return m.Flush()
}

func (m *Machine) skipVersions() { m.c.seq = max(m.c.seq, min(m.c.seq+recoveryVersionGap, maxSeq/8*7)) }

// reach is called with the term of each entry before the entry is applied. Where the log passes a recovery, it leaves
// out versions, on every node alike: the log says that by its terms.
func (m *Machine) enterTerm(term uint64) {
	if m.c.level >= level.KeyspaceFirst && recovery.Between(m.c.appliedTerm, term) {
		m.skipVersions()
	}
}

// nextSeq is the sequence number of the next item of a generation.
func (m *Machine) nextSeq(generation uint64) uint64 {
	m.c.seq++
	return seqOf(generation, m.c.seq)
}

// generations are those in use, as the file has them.
type generations struct {
	spaces
	last       uint64 // the number that was given last
	staged     *staged
	hasGarbage bool   // the file may have items of others
	free       uint64 // if dead: how many numbers can be given before one of these others has its number again

	plaintextGarbage int // about how many of these are not sealed; 0 without any
}

func newGenerations() generations {
	return generations{spaces: spaces{Sessions: newSpace(Sessions, 0), Records: newSpace(Records, 1)}, last: 1}
}

// begin makes an empty space of a new generation.
func (g *generations) begin(at Space) *space {
	for {
		g.last = max((g.last+1)%allGenerations, 2) // 1 means that nothing was replaced; see encode
		g.free -= min(g.free, 1)
		if g.find(g.last) == nil {
			return newSpace(at, g.last)
		}
	}
}

// space gives a namespace of the present state, or of a restore, in which something is about to be stored.
func (g *generations) space(of *spaces, at Space) *space {
	if of[at] == nil {
		of[at] = g.begin(at)
	}
	return of[at]
}

// end notes that a generation is over, of which the file may have items.
func (g *generations) retire(generation uint64) {
	if !g.hasGarbage {
		g.hasGarbage, g.free = true, allGenerations
	}
	g.free = min(g.free, (generation-g.last-1)%allGenerations)
}

// find is the space of a generation, staged or not; nil if the generation is over.
func (g *generations) find(generation uint64) *space {
	if s := g.of(generation); s != nil || g.staged == nil {
		return s
	}
	return g.staged.of(generation)
}

// In the file: the generations of the spaces, and last; with a restore the generations of its spaces, count, heard and
// id.
var generationsKey = []byte("generations")

// encode is nil as long as nothing was replaced.
func (g *generations) encode() []byte {
	if g.last == 1 {
		return nil
	}
	b := appendIntegers(nil, g.spaces[Sessions].generation, g.spaces[Records].generation, g.last)
	if s := g.staged; s != nil {
		b = appendIntegers(b, s.spaces[Sessions].generation, s.spaces[Records].generation, s.count, s.lastActive)
		b = append(b, s.id...)
	}
	return b
}

func appendIntegers(b []byte, of ...uint64) []byte {
	for _, x := range of {
		b = binary.BigEndian.AppendUint64(b, x)
	}
	return b
}

func (g *generations) decode(b []byte) error {
	const alone, staging = 3 * 8, 7 * 8
	if len(b) != alone && len(b) <= staging {
		return malformed(generationsKey)
	}
	if err := parseIntegers(generationsKey, b[:alone], &g.spaces[Sessions].generation, &g.spaces[Records].generation,
		&g.last); err != nil {
		return err
	}
	if len(b) > alone {
		s := &staged{id: string(b[staging:])}
		s.spaces = spaces{Sessions: newSpace(Sessions, 0), Records: newSpace(Records, 0)}
		if err := parseIntegers(generationsKey, b[alone:staging], &s.spaces[Sessions].generation,
			&s.spaces[Records].generation, &s.count, &s.lastActive); err != nil {
			return err
		}
		g.staged = s
	}
	return g.check(generationsKey)
}

// check makes sure that no two spaces have one generation.
func (g *generations) check(key []byte) error {
	for s := range g.each {
		if s.generation >= allGenerations || g.find(s.generation) != s {
			return malformed(key)
		}
	}
	return nil
}

// each gives all spaces, those of a restore too.
func (g *generations) each(yield func(*space) bool) {
	for _, s := range g.spaces.all {
		if !yield(s) {
			return
		}
	}
	if g.staged == nil {
		return
	}
	for _, s := range g.staged.spaces.all {
		if !yield(s) {
			return
		}
	}
}

// In the file: for each database but 0 that has had a record, its number in a byte and its generation; for those of a
// restore, stagedFlag is added to the number. This is read after the record of generationsKey, which sorts before.
var databasesKey = []byte("generations of databases")

const stagedFlag = 0x80

func (g *generations) encodeDatabases() (b []byte) {
	add := func(of *spaces, flag byte) {
		for at, s := range of.all {
			if at > Records {
				b = appendIntegers(append(b, at.DB()|flag), s.generation)
			}
		}
	}
	add(&g.spaces, 0)
	if g.staged != nil {
		add(&g.staged.spaces, stagedFlag)
	}
	return b
}

func (g *generations) decodeDatabases(b []byte) error {
	const size = 1 + 8
	for ; len(b) >= size; b = b[size:] {
		of, db := &g.spaces, b[0]&^stagedFlag
		if b[0] != db && g.staged != nil {
			of = &g.staged.spaces
		} else if b[0] != db {
			return malformed(databasesKey)
		}
		if db == 0 || db >= wire.Databases || of[Database(db)] != nil {
			return malformed(databasesKey)
		}
		of[Database(db)] = newSpace(Database(db), binary.BigEndian.Uint64(b[1:]))
	}
	if len(b) > 0 {
		return malformed(databasesKey)
	}
	return g.check(databasesKey)
}

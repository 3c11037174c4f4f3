package state

import (
	"encoding/binary"
	"hash/fnv"

	"github.com/distcache/distcache/raftstore/internal/level"
)

// Digest is a hash of the machine's state without the sessions' data: machines that have applied the same entries
// have the same digest. It does not depend on the order in which sessions and client sessions are kept. applied is
// the applied index. The time that Digest takes is proportional to the number of sessions.
func (m *Machine) Digest() (applied, digest uint64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var b []byte
	add := func() {
		h := fnv.New64a()
		h.Write(b)
		digest += h.Sum64()
	}
	for s := range m.c.each {
		for _, r := range s.index.order {
			x := s.index.at(r)
			b = s.index.appendID(append(b[:0], 's'), r)
			b = appendIntegers(b, x.expiry, x.seq, uint64(x.flags)|uint64(x.kind)<<32)
			add()
		}
	}
	b = append(append(b[:0], 'g'), m.c.generations.encode()...)
	add()
	b = append(append(b[:0], 'd'), m.c.generations.encodeDatabases()...)
	add()
	if m.c.level >= level.KeySetVersions { // below it, the digest must equal that of earlier releases
		b = append(append(b[:0], 'k'), m.c.keySets.encode()...)
		add()
	}
	for id, o := range m.c.clientSessions.byID {
		if m.c.clientSessions.old(o) {
			continue // forgotten, whether or not it has been swept
		}
		b = binary.BigEndian.AppendUint64(append(b[:0], 'o'), id)
		b = append(b, o.encode()...)
		add()
	}
	b = binary.BigEndian.AppendUint64(append(b[:0], 'c'), m.c.stamp)
	b = binary.BigEndian.AppendUint64(b, m.c.seq)
	b = binary.BigEndian.AppendUint64(b, m.c.clientSessions.clock)
	add()
	return m.c.applied, digest
}

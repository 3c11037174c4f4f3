package rdb

import (
	"bytes"
	"encoding/binary"
	"strconv"

	"github.com/distcache/distcache/internal/data/collection"
)

// Redis stores the entries of a stream in nodes. Each node is a listpack, keyed by the ID of its first entry, and
// contains:
//
//	the number of live entries and the number of deleted entries
//	the number of fields of the first entry, those fields, and 0
//	per entry:
//	    flags
//	    the time and sequence number of its ID, as deltas from the node's key
//	    the number of fields, then fields and values (only the values if the flag sameFields is set)
//	    the number of listpack elements that the entry has used
//
// The nodes are followed by the stream's IDs and counters, and then by its consumer groups. Groups are sorted by name,
// as are the consumers of each group.

// These are the flags of a stream entry.
const (
	deleted    = 1
	sameFields = 2
)

func (r *reader) stream(kind byte) []byte {
	s := new(collection.Stream)
	for n := r.length(); n > 0 && !r.corrupt; n-- {
		r.streamNode(s)
	}
	r.corrupt = r.corrupt || r.length() != uint64(s.Len())
	last := collection.ID{MS: r.length(), Seq: r.length()}
	r.corrupt = r.corrupt || last.Compare(s.Top()) < 0
	s.Last = last
	if kind != stream5 {
		r.length() // Skip the ID of the stream's first entry, which is stored as two integers.
		r.length()
		s.Deleted = collection.ID{MS: r.length(), Seq: r.length()}
		s.Added = r.length()
	}
	for n := r.length(); n > 0 && !r.corrupt; n-- {
		r.group(s, kind)
	}
	if kind >= stream86 {
		r.producers()
	}
	return s.Value()
}

// rawID reads a stream ID that is stored as two big-endian 64-bit integers.
func (r *reader) rawID() collection.ID { return collection.ID{MS: r.big(8), Seq: r.big(8)} }

// number reads the next listpack element as an integer.
func (r *reader) number() int64 {
	n, err := strconv.ParseInt(string(r.listpackEntry()), 10, 64)
	r.corrupt = r.corrupt || err != nil
	return n
}

func (r *reader) streamNode(s *collection.Stream) {
	id := reader{b: r.text(), quota: r.quota}
	first := id.rawID()
	in := r.open(listpack)
	in.number()
	in.number()
	var fields [][]byte
	size := uint64(0)
	for n := in.number(); n > 0 && !in.corrupt; n-- {
		fields = append(fields, in.listpackEntry())
		size += uint64(len(fields[len(fields)-1]))
	}
	in.number()
	for len(in.b) > 0 {
		flags := in.number()
		id := collection.ID{MS: first.MS + uint64(in.number()), Seq: first.Seq + uint64(in.number())}
		var texts [][]byte
		if flags&sameFields != 0 {
			in.spend(size)
			for _, f := range fields {
				texts = append(texts, f, in.listpackEntry())
			}
		} else {
			for n := in.number(); n > 0 && !in.corrupt; n-- {
				texts = append(texts, in.listpackEntry(), in.listpackEntry())
			}
		}
		in.number()
		in.corrupt = in.corrupt || id.Compare(s.Top()) <= 0
		if flags&deleted == 0 && !in.corrupt {
			s.Add(id, texts)
		}
	}
	r.corrupt = r.corrupt || in.corrupt || id.corrupt
}

func (r *reader) group(s *collection.Stream, kind byte) {
	g := &collection.Group{Name: r.text(), Last: collection.ID{MS: r.length(), Seq: r.length()}}
	g.Read = s.Distance(g.Last)
	if kind != stream5 {
		g.Read = int64(r.length())
	}
	pending := make(map[collection.ID]collection.Pending)
	for n := r.length(); n > 0 && !r.corrupt; n-- {
		pending[r.rawID()] = collection.Pending{Delivered: int64(r.little(8)), Times: int64(r.length())}
	}
	for n := r.length(); n > 0 && !r.corrupt; n-- {
		name := r.text()
		if i := len(g.Consumers); i > 0 && bytes.Compare(name, g.Consumers[i-1].Name) <= 0 {
			r.corrupt = true
		}
		c, _ := g.Consumer(name, true)
		c.Seen = int64(r.little(8))
		if kind >= stream72 {
			r.little(8) // skip the time of the consumer's last successful read
		}
		for n := r.length(); n > 0 && !r.corrupt; n-- {
			id := r.rawID()
			was, known := pending[id]
			delete(pending, id) // a pending entry may belong to only one consumer
			p := g.Add(id, c)
			p.Delivered, p.Times = was.Delivered, was.Times
			r.corrupt = r.corrupt || !known
		}
	}
	if kind >= stream88 {
		r.releasedEntries()
	}
	isOutOfOrder := len(s.Groups) > 0 && bytes.Compare(g.Name, s.Groups[len(s.Groups)-1].Name) <= 0
	if len(pending) > 0 || isOutOfOrder {
		r.corrupt = true
	}
	s.AddGroup(g)
}

// entriesPerNode is the maximum number of stream entries that Encode writes to one listpack.
const entriesPerNode = 100

func appendStream(dst []byte, s *collection.Stream) []byte {
	all := s.Range(collection.ID{}, collection.MaxID, 0, false)
	dst = appendLength(dst, uint64((len(all)+entriesPerNode-1)/entriesPerNode))
	for len(all) > 0 {
		node := all[:min(len(all), entriesPerNode)]
		all = all[len(node):]
		dst = appendText(dst, appendRawID(nil, node[0].ID))
		dst = appendText(dst, encodeNode(node))
	}
	for _, n := range []uint64{uint64(s.Len()), s.Last.MS, s.Last.Seq, s.First().MS, s.First().Seq, s.Deleted.MS,
		s.Deleted.Seq, s.Added, uint64(len(s.Groups))} {
		dst = appendLength(dst, n)
	}
	for _, g := range s.Groups {
		dst = appendGroup(dst, g)
	}
	return dst
}

func appendRawID(dst []byte, id collection.ID) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, id.MS), id.Seq)
}

// A packer builds a Redis listpack.
type packer struct {
	b []byte
	n int
}

func (p *packer) number(n int64) {
	p.b = binary.LittleEndian.AppendUint64(append(p.b, 0xf4), uint64(n))
	p.b = appendBacklen(p.b, 1+8)
	p.n++
}

func (p *packer) text(text []byte) {
	p.b = binary.LittleEndian.AppendUint32(append(p.b, 0xf0), uint32(len(text)))
	p.b = appendBacklen(append(p.b, text...), 1+4+len(text))
	p.n++
}

// encodeNode encodes stream entries as one listpack. Each entry lists its own fields, so the flag sameFields is never
// used.
func encodeNode(all []collection.Entry) []byte {
	p := &packer{b: make([]byte, listpack.head)}
	p.number(int64(len(all)))
	p.number(0)
	p.number(0)
	p.number(0)
	for _, e := range all {
		p.number(0)
		p.number(int64(e.ID.MS - all[0].ID.MS))
		p.number(int64(e.ID.Seq - all[0].ID.Seq))
		p.number(int64(e.Len / 2))
		for text := range e.Texts() {
			p.text(text)
		}
		p.number(int64(4 + e.Len))
	}
	p.b = append(p.b, 0xff)
	binary.LittleEndian.PutUint32(p.b, uint32(len(p.b)))
	binary.LittleEndian.PutUint16(p.b[4:], uint16(min(p.n, 0xffff)))
	return p.b
}

func appendGroup(dst []byte, g *collection.Group) []byte {
	dst = appendText(dst, g.Name)
	dst = appendLength(appendLength(appendLength(dst, g.Last.MS), g.Last.Seq), uint64(g.Read))
	all, each := g.Pending(), make(map[*collection.Consumer][]byte)
	counts := make(map[*collection.Consumer]uint64)
	dst = appendLength(dst, uint64(len(all)))
	for _, p := range all {
		dst = binary.LittleEndian.AppendUint64(appendRawID(dst, p.ID), uint64(p.Delivered))
		dst = appendLength(dst, uint64(p.Times))
		each[p.Consumer] = appendRawID(each[p.Consumer], p.ID)
		counts[p.Consumer]++
	}
	dst = appendLength(dst, uint64(len(g.Consumers)))
	for _, c := range g.Consumers {
		dst = binary.LittleEndian.AppendUint64(appendText(dst, c.Name), uint64(c.Seen))
		dst = append(appendLength(dst, counts[c]), each[c]...)
	}
	return dst
}

package collection

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// pendingKeySize is the length in bytes of an order key of the pending tree: a list number and an entry ID.
const pendingKeySize = 8 + idKeySize

// appendPendingKey appends the order key of the entry id in the given list to dst.
func appendPendingKey(dst []byte, list uint64, id ID) []byte {
	return appendIDKey(binary.BigEndian.AppendUint64(dst, list), id)
}

func pendingKey(list uint64, id ID) []byte {
	return appendPendingKey(make([]byte, 0, pendingKeySize), list, id)
}

// A pendingElement is a decoded element of the pending tree. All of its numbers are encoded as uvarints:
//
//	in a group's list      list, ID, the consumer's list number, delivery time, delivery count
//	in a consumer's list   list, ID, 0
type pendingElement struct {
	list             uint64
	id               ID
	consumer         uint64
	delivered, times int64
}

func (r *reader) pendingElement() pendingElement {
	e := pendingElement{list: r.number(), id: r.id(), consumer: r.number()}
	if e.consumer != 0 {
		e.delivered, e.times = int64(r.number()), int64(r.number())
	}
	return e
}

func (e pendingElement) append(dst []byte) []byte {
	dst = binary.AppendUvarint(appendID(binary.AppendUvarint(dst, e.list), e.id), e.consumer)
	if e.consumer == 0 {
		return dst
	}
	return binary.AppendUvarint(binary.AppendUvarint(dst, uint64(e.delivered)), uint64(e.times))
}

// groupElement returns the encoded element that describes p in the list of its group.
func groupElement(list uint64, p Pending) []byte {
	return pendingElement{list, p.ID, p.Consumer.list, p.Delivered, p.Times}.append(make([]byte, 0, 24))
}

// consumerElement returns the encoded element for the entry id in the list of a consumer.
func consumerElement(list uint64, id ID) []byte {
	return pendingElement{list: list, id: id}.append(make([]byte, 0, 16))
}

// pendingElementsSize returns an upper bound on the total size of the two elements of p, if no list number exceeds
// maxList, which must not be 0.
func pendingElementsSize(maxList uint64, p Pending) int {
	var buf [10 * binary.MaxVarintLen64]byte
	b := pendingElement{list: maxList, id: p.ID}.append(buf[:0])
	return len(pendingElement{maxList, p.ID, maxList, p.Delivered, p.Times}.append(b))
}

// pendingLayout describes the pending tree of a paged stream.
var pendingLayout = &layout{
	size: func(b []byte) int {
		r := reader{b: b}
		r.pendingElement()
		return r.consumed(b)
	},
	order: func(dst, element []byte) []byte {
		r := reader{b: element}
		return appendPendingKey(dst, r.number(), r.id())
	},
	minKey: pendingKeySize,
}

// elementIn decodes an element of the pending tree, which must belong to the given list.
func elementIn(list uint64, element []byte) pendingElement {
	r := reader{b: element}
	e := r.pendingElement()
	mustBeValid(e.list == list)
	return e
}

// A keyChange stores an element under an order key, or removes the element with that key if element is nil.
type keyChange struct{ key, element []byte }

// applyChanges applies changes, which must have distinct keys, to the pending tree in one splice.
func (p *pagedStream) applyChanges(changes []keyChange) {
	if len(changes) == 0 {
		return
	}
	slices.SortFunc(changes, func(a, b keyChange) int { return bytes.Compare(a.key, b.key) })
	keys := make([][]byte, len(changes))
	for i := range changes {
		keys[i] = changes[i].key
	}
	var edits []treeEdit
	for i, at := range p.pending.locate(keys) {
		mustBeValid(at.element != nil || changes[i].element != nil)
		edits = appendEdit(edits, at, changes[i].element)
	}
	p.pending.splice(edits...)
}

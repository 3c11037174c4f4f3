package admin

import (
	"encoding/hex"
	"strconv"

	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/wire"
)

// An Element is one element of a hash, set, sorted set, list or stream.
type Element struct {
	ID string `json:"id,omitempty"` // set only for a stream entry
	// Data holds the element's contents in hex: the field and value for a hash, the member for a set or list, or the
	// fields and values for a stream entry.
	Data []string `json:"data"`
	// Score is the element's score in a sorted set. It is a string because JSON cannot represent infinity.
	Score string `json:"score,omitempty"`
}

// Elements decodes r.Data into the elements of a Redis collection. The second result is false if r is not a collection
// that this version can decode.
func (r Record) Elements() ([]Element, bool) {
	value, err := hex.DecodeString(r.Data)
	if err != nil {
		return nil, false
	}
	for _, kind := range []wire.Type{wire.TypeHash, wire.TypeSet, wire.TypeSortedSet, wire.TypeList} {
		if r.Type == kind.String() {
			return collectionElements(kind, value)
		}
	}
	if r.Type == wire.TypeStream.String() {
		return streamElements(value)
	}
	return nil, false
}

func collectionElements(kind wire.Type, value []byte) ([]Element, bool) {
	c, err := collection.Open(kind, value)
	if err != nil {
		return nil, false
	}
	var elements []Element
	for _, e := range c.All() {
		element := Element{Data: []string{hex.EncodeToString(e.Key)}}
		switch kind {
		case wire.TypeHash:
			element.Data = append(element.Data, hex.EncodeToString(e.Value))
		case wire.TypeSortedSet:
			element.Score = strconv.FormatFloat(e.Score, 'f', -1, 64)
		}
		elements = append(elements, element)
	}
	return elements, true
}

func streamElements(value []byte) ([]Element, bool) {
	s, err := collection.OpenStream(value)
	if err != nil {
		return nil, false
	}
	var elements []Element
	for entry := range s.All() {
		element := Element{ID: entry.ID.String()}
		for text := range entry.Texts() {
			element.Data = append(element.Data, hex.EncodeToString(text))
		}
		elements = append(elements, element)
	}
	return elements, true
}

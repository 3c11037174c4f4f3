package boltfile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"

	"golang.org/x/sys/unix"
)

// These constants describe the layout of a bbolt file's first two pages: a 16-byte page header, then the meta record.
const (
	pageHeader  = 16
	metaSize    = 64
	metaMagic   = 0xED0CDAED
	metaVersion = 2
	minPageSize = 1 << 9
	maxPageSize = 1 << 16
)

type meta struct {
	pageSize       uint32
	root, freelist uint64 // root and freelist are page numbers.
	pages, txid    uint64
}

// newestMeta reads both meta pages and returns the valid one with the higher transaction ID. It fails if it cannot read
// one of them, because bbolt may succeed in reading that page, and would then see another version of the file.
func newestMeta(f io.ReaderAt) (meta, error) {
	newest, ok, err := readMeta(f, 0)
	if err != nil {
		return meta{}, err
	}
	sizes := []int64{int64(newest.pageSize)}
	if !ok {
		sizes = sizes[:0]
		for s := int64(minPageSize); s <= maxPageSize; s *= 2 {
			sizes = append(sizes, s)
		}
	}
	for _, s := range sizes {
		second, isValid, err := readMeta(f, s)
		if err != nil {
			return meta{}, err
		}
		if isValid && (!ok || second.txid > newest.txid) {
			newest, ok = second, true
		}
	}
	if !ok {
		return newest, fmt.Errorf("%w: no valid meta page", ErrDamaged)
	}
	return newest, nil
}

// readMeta reads the meta page at the given offset. ok is false if the page is invalid or beyond the end of the file.
func readMeta(r io.ReaderAt, at int64) (m meta, ok bool, err error) {
	page := make([]byte, pageHeader+metaSize)
	n, err := r.ReadAt(page, at)
	switch {
	case errors.Is(err, unix.EIO):
		return meta{}, false, &UnreadableError{At: at}
	case err != nil && !errors.Is(err, io.EOF):
		return meta{}, false, err
	}
	m, ok = parseMeta(page[:n])
	return m, ok, nil
}

// parseMeta decodes the beginning of a meta page, and reports whether it is valid.
func parseMeta(page []byte) (meta, bool) {
	if len(page) < pageHeader+metaSize {
		return meta{}, false
	}
	b := page[pageHeader:]
	order := binary.NativeEndian
	if order.Uint32(b) != metaMagic || order.Uint32(b[4:]) != metaVersion {
		return meta{}, false
	}
	h := fnv.New64a()
	h.Write(b[:metaSize-8])
	if order.Uint64(b[56:]) != h.Sum64() {
		return meta{}, false
	}
	m := meta{
		pageSize: order.Uint32(b[8:]),
		root:     order.Uint64(b[16:]),
		freelist: order.Uint64(b[32:]),
		pages:    order.Uint64(b[40:]),
		txid:     order.Uint64(b[48:]),
	}
	if m.pageSize < minPageSize || m.pageSize > maxPageSize || m.pages > 1<<40 {
		return meta{}, false
	}
	return m, true
}

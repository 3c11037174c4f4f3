package boltfile

import (
	"bytes"
	"io"
	"unsafe"

	"go.etcd.io/bbolt"
)

// A Version is an open bbolt file as one transaction sees it when it begins. It is valid until that transaction commits
// or ends. Unlike the transaction, it may be used by another goroutine.
type Version struct {
	file []byte
	meta meta
}

// VersionOf returns the version of the file that the transaction tx sees.
func VersionOf(tx *bbolt.Tx) Version {
	info := tx.DB().Info()
	// Data is the address of bbolt's memory mapping, which is outside Go's heap and cannot move during a transaction.
	file := unsafe.Slice(*(**byte)(unsafe.Pointer(&info.Data)), tx.Size())
	// bbolt reveals a transaction's freelist only in a copy of the file, which begins with the transaction's meta page.
	var first metaWriter
	_, _ = tx.WriteTo(&first)
	return Version{file, first.meta}
}

// A metaWriter decodes the first write as a meta page, and then fails, so that nothing more is written.
type metaWriter struct{ meta meta }

func (w *metaWriter) Write(page []byte) (int, error) {
	w.meta, _ = parseMeta(page) // No check accepts the zero value.
	return 0, io.ErrShortWrite
}

// Check is like Measure, but validates v.
func (v Version) Check(layout Layout, visit Visit) error {
	w := newWalker(v.file, v.meta, layout, visit)
	if w.anyOrder == nil {
		scan := new(ReadAhead).over(uintptr(unsafe.Pointer(&v.file[0])), uintptr(len(v.file)))
		w.visit = func(bucket, key, value []byte) error {
			scan.request(key, len(key)+len(value))
			return visit(bucket, key, value)
		}
	}
	_, err := w.run(v.meta)
	return err
}

// ForEach calls f for each key of a top-level bucket, in the order that is fastest to read, until f returns an error.
// tx must be a read transaction, and the bucket's only nested buckets must be values that are out of line.
func ForEach(tx *bbolt.Tx, bucket []byte, f func(key, value []byte) error) error {
	if fitsInCache(tx.Size()) {
		return new(ReadAhead).Cursor(tx.Bucket(bucket)).ForEach(f)
	}
	return VersionOf(tx).Check(Layout{AnyOrder: bucket, OutOfLine: bucket}, func(in, key, value []byte) error {
		if !bytes.Equal(in, bucket) {
			return nil
		}
		return f(key, value)
	})
}

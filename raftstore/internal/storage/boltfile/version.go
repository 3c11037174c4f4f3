package boltfile

import (
	"unsafe"

	"go.etcd.io/bbolt"
)

// A Version is an open bbolt file as one read transaction sees it. It is valid until that transaction ends. Unlike the
// transaction, it may be used by another goroutine.
type Version struct {
	file []byte
	meta meta
}

// VersionOf returns the version of the file that the read transaction tx sees.
func VersionOf(tx *bbolt.Tx) Version {
	info := tx.DB().Info()
	// Data is the address of bbolt's memory mapping, which is outside Go's heap and cannot move during a transaction.
	file := unsafe.Slice(*(**byte)(unsafe.Pointer(&info.Data)), tx.Size())
	return Version{file, meta{pageSize: uint32(info.PageSize), pages: uint64(len(file) / info.PageSize),
		root: uint64(tx.Cursor().Bucket().Root()), freelist: noFreelist}}
}

// Check is like the function Check, but validates v.
func (v Version) Check(visit Visit) error {
	scan := new(ReadAhead).over(uintptr(unsafe.Pointer(&v.file[0])), uintptr(len(v.file)))
	_, err := walkTree(v.file, v.meta, func(bucket, key, value []byte) error {
		scan.visit(key, value)
		return visit(bucket, key, value)
	})
	return err
}

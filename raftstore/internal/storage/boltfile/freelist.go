package boltfile

import (
	"encoding/binary"

	"go.etcd.io/bbolt"
)

// This file deals with bbolt's stored freelist, the list of a file's free pages. Without it, bbolt finds the free pages
// when it opens the file, by traversing the tree three times, one page at a time. That is fast only in the page cache.
// With it, every commit writes the whole list: 2 MiB per free GiB. Any commit may omit the list.
//
// The list has no checksum, and a wrong entry would make bbolt overwrite data. So the invariants are:
//
//  1. A file or a Version is valid only if its list names exactly the pages that are not in use, in ascending order.
//     Test: TestEveryBitOfFreelistIsChecked.
//  2. A commit frees the pages of the previous list, as the list's header describes them. Update checks that header.
//     Test: TestUpdateDistrustsFreelist.
//  3. After a failed commit, bbolt reads the list again. Update then validates the file.
//     Test: TestUpdateDistrustsFreelist.

const (
	pageNumberSize = 8
	// longFreelist, as the count in a page header, means that the real count is the first element of the freelist.
	longFreelist = 1<<16 - 1
)

// A Usage holds the sizes of a file's pages in use and of its free pages, in bytes.
type Usage struct{ Used, Free int64 }

// UsageOf returns the usage of db as of its last commit, or zeros if db is closed or unreadable.
func UsageOf(db *bbolt.DB) (u Usage) {
	stats := db.Stats()
	_ = View(db, func(tx *bbolt.Tx) error {
		u.Free = int64(stats.FreePageN+stats.PendingPageN) * int64(db.Info().PageSize)
		u.Used = tx.Size() - u.Free
		return nil
	})
	return u
}

// NeedsFreelist reports whether the file is slow to open without a stored freelist, because its pages in use do not fit
// into the page cache.
func (u Usage) NeedsFreelist() bool { return !fitsInCache(u.Used) }

// parseFreelist returns the encoded page numbers of the freelist p, which begins at page id.
func (w *walker) parseFreelist(id uint64, p []byte) ([]byte, error) {
	if flags(p) != freelistFlag {
		return nil, damaged(id, "is not a freelist page")
	}
	n, list := uint64(binary.NativeEndian.Uint16(p[10:])), p[pageHeader:]
	if n == longFreelist {
		n, list = binary.NativeEndian.Uint64(list), list[pageNumberSize:]
	}
	if n > uint64(len(list))/pageNumberSize {
		return nil, damaged(id, "lists more free pages than fit")
	}
	// When bbolt sizes the list, the list's own pages may still be free, and the count may need an element.
	pages := uint64(len(p)) / w.pageSize
	maxBytes := pageHeader + (n+pages+1)*pageNumberSize
	if pages > maxBytes/w.pageSize+1 {
		return nil, damaged(id, "is longer than its list of free pages")
	}
	return list[:n*pageNumberSize], nil
}

// freelist validates the freelist at page id, if there is one. The whole tree must have been walked.
func (w *walker) freelist(id uint64) error {
	if id == noFreelist {
		return nil
	}
	p, err := w.claim(id)
	if err != nil {
		return err
	}
	list, err := w.parseFreelist(id, p)
	if err != nil {
		return err
	}
	for page := uint64(2); page < w.n; page++ {
		if w.seen[page] {
			continue
		}
		if len(list) == 0 || binary.NativeEndian.Uint64(list) != page {
			return damaged(id, "has a wrong list of free pages: page %d should come next", page)
		}
		list = list[pageNumberSize:]
	}
	if len(list) > 0 {
		return damaged(id, "lists more free pages than the file has")
	}
	return nil
}

// checkFreelistHeader validates the header of v's freelist, if there is one.
func (v Version) checkFreelistHeader() error {
	if v.meta.freelist == noFreelist {
		return nil
	}
	w := walker{file: v.file, pageSize: uint64(v.meta.pageSize), n: v.meta.pages}
	p, err := w.page(v.meta.freelist)
	if err == nil {
		_, err = w.parseFreelist(v.meta.freelist, p)
	}
	return err
}

// checkFreelist validates the freelist of db, if one is stored. That reads the whole file.
func checkFreelist(db *bbolt.DB) error {
	return View(db, func(tx *bbolt.Tx) error {
		v := VersionOf(tx)
		if v.meta.freelist == noFreelist {
			return nil
		}
		return v.Check(Layout{}, ignoreKey)
	})
}

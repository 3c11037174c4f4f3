package main

import (
	"errors"
	"os"
	"sync"
)

// A small disk is a disk of 3 GiB with the default reserve, scaled down by 32 so that a run writes only megabytes.
const (
	diskBytes = 96 << 20
	// freeBytes is the space that an unrelated file leaves free on a small disk.
	freeBytes = 12 << 20
	// reserveBytes is the value of -disk-reserve. Ample disks have it too, because a node preallocates a part of it.
	reserveBytes = 8 << 20
	// fullReserveBytes takes its place on a full disk. It exceeds freeBytes by more than a node preallocates.
	fullReserveBytes = 40 << 20
	// outgrownReserveBytes takes its place on a disk that the cache outgrows, where it must cover larger writes.
	outgrownReserveBytes = 16 << 20
	// tightLoginBytes is the total size of the logins on a tight disk, well within the sizing of the capacity guide.
	tightLoginBytes = diskBytes / 16
)

// freeBeside returns the free space of an outgrown disk that holds dataBytes of live data. An unrelated file takes a
// quarter of the disk, and the node's files count as twice the data. Their real size would not do, because no flag
// scales the Raft log down with the disk.
func freeBeside(dataBytes int64) int64 {
	free := max(diskBytes*3/4-2*dataBytes, 0)
	// A tmpfs allocates whole pages, so its free space would never settle at any other value.
	return free - free%int64(os.Getpagesize())
}

// smallDisks are the disks of a cluster's nodes. They can hold their free space constant, by resizing an unrelated
// file. Otherwise the outcomes would depend on when each node happens to grow its files and to measure its disk.
type smallDisks struct {
	mu     sync.Mutex
	dirs   []string
	filled bool
	free   int64 // free is the space that each disk has left once it is filled.
}

// tryMount returns an error if this process cannot mount a small disk below parent.
func tryMount(parent string) error {
	dir, err := os.MkdirTemp(parent, "")
	if err != nil {
		return err
	}
	if err := mountDisk(dir); err != nil {
		return err
	}
	return unmountDisk(dir)
}

// mount creates the directory dir, and mounts a disk on it.
func (d *smallDisks) mount(dir string) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	if err := mountDisk(dir); err != nil {
		return err
	}
	d.dirs = append(d.dirs, dir)
	return nil
}

func (d *smallDisks) unmount() (err error) {
	for _, dir := range d.dirs {
		err = errors.Join(err, unmountDisk(dir))
	}
	return err
}

// fill leaves the given number of bytes free on each disk.
func (d *smallDisks) fill(free int64) error {
	d.free = free
	d.filled = true
	return d.adjust()
}

// adjust restores the free space that fill has set. Unlike the other methods, it may be called concurrently.
func (d *smallDisks) adjust() (err error) {
	if !d.filled {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, dir := range d.dirs {
		err = errors.Join(err, leaveFree(dir, d.free))
	}
	return err
}

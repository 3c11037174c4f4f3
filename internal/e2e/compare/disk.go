package main

import (
	"errors"
	"os"
	"sync"
)

// A small disk is a real server's disk at 1/32 of its size, so that a run needs megabytes instead of gigabytes.
const (
	diskBytes    = 96 << 20
	reserveBytes = 8 << 20 // reserveBytes is the value of -disk-reserve.
	// smallDiskLoginBytes is the total size of the logins on a small disk.
	smallDiskLoginBytes = diskBytes / 16
	// Another program leaves tightFreeBytes free on a tight disk, and fullFreeBytes on a full disk.
	tightFreeBytes = reserveBytes * 3 / 2
	fullFreeBytes  = reserveBytes * 3 / 4
)

// smallDisks are the disks of a cluster's nodes. They can hold their free space constant, by resizing an unrelated
// file. Otherwise the outcomes would depend on when each node happens to grow its files and to measure its disk.
type smallDisks struct {
	mu   sync.Mutex
	dirs []string
	free int64 // free is the number of bytes to leave free, or 0 before the call of fill.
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
	return d.adjust()
}

// adjust restores the free space that fill has set. Unlike the other methods, it may be called concurrently.
func (d *smallDisks) adjust() (err error) {
	if d.free == 0 {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, dir := range d.dirs {
		err = errors.Join(err, leaveFree(dir, d.free))
	}
	return err
}

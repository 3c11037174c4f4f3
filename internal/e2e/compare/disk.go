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
	// tightLoginBytes is the total size of the logins on a tight disk, well within the sizing of the capacity guide.
	tightLoginBytes = diskBytes / 16
)

// smallDisks are the disks of a cluster's nodes. They can hold their free space constant, by resizing an unrelated
// file. Otherwise the outcomes would depend on when each node happens to grow its files and to measure its disk.
type smallDisks struct {
	mu     sync.Mutex
	dirs   []string
	filled bool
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

// fill leaves freeBytes free on each disk.
func (d *smallDisks) fill() error {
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
		err = errors.Join(err, leaveFree(dir, freeBytes))
	}
	return err
}

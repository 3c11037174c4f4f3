//go:build !linux

package boltfile

import "go.etcd.io/bbolt"

func populate([]byte) {}

func unmap(*bbolt.DB, int64) {}

func willNeed(_, _ uintptr) {}

func fileOffset(uintptr) int64 { return -1 }

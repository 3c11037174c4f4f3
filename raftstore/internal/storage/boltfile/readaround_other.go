//go:build !linux

package boltfile

import "go.etcd.io/bbolt"

// AdviseReads does nothing on systems other than Linux.
func AdviseReads(*bbolt.Tx) {}

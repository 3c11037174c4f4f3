//go:build !linux

package daemon

func cgroupMemoryLimit() int64 { return 0 }

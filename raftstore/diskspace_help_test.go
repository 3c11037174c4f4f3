package raftstore

// SetDiskSpace makes a node call space instead of measuring its file system.
func SetDiskSpace(cfg *Config, space func() (free, size int64)) { cfg.hooks.Space = space }

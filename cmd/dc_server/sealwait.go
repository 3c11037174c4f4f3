package main

import (
	"context"
	"errors"
	"os"

	"github.com/distcache/distcache/raftstore"
)

// awaitSealKey waits until the -seal file is usable, if the node has data and the file is missing or empty. That is
// normal after a reboot, because the key belongs on a memory file system. A new node does not wait, because its missing
// key is more likely a mistyped path.
//
// Once the wait has begun, no problem with the file ends it: a file that is being delivered can be incomplete or have
// the wrong owner for a moment.
func (s *service) awaitSealKey(ctx context.Context) error {
	if s.opts.Seal == "" {
		return nil
	}
	info, err := os.Stat(s.opts.Seal)
	missing := errors.Is(err, os.ErrNotExist) || err == nil && info.Size() == 0
	if node, _ := raftstore.NodeName(s.opts.Dir); !missing || node == "" {
		return nil
	}
	return s.process.Await(ctx, "waiting for the seal key", s.opts.checkSeal)
}

package main

import (
	"io"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/offline"
)

func TestCheckRecognizesTheDataOfAnOpenRelease(t *testing.T) {
	t.Parallel()
	args := []string{"-listen", "IP:127.0.0.1:0", "-node", "n1", "-data", testutil.ShortDir(t)}
	opts, err := parse(args, io.Discard)
	testutil.OK(t, err)
	if opts.hasOldData() {
		t.Error("an empty directory has old data")
	}
	held := start(t, append(args, "-hold-level")...)
	testutil.Eventually(t, "the node has the old level", func() bool {
		level, err := offline.NodeLevel(opts.Dir)
		return err == nil && level == protectedLevel-1
	})
	testutil.OK(t, held.Stop())
	if !opts.hasOldData() {
		t.Error("data at the old level are not recognized")
	}
	start(t, args...)
	testutil.Eventually(t, "the data are no longer old", func() bool { return !opts.hasOldData() })
}

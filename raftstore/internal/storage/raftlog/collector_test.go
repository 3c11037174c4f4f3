package raftlog

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/base/sysmem"
	"github.com/distcache/distcache/internal/test/testutil"
)

func TestReadingALargeEntryWaitsForTheCollector(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		l := startLog(t, newSlowLog(), never)
		testutil.OK(t, l.StoreLog(&raft.Log{Index: 1, Term: 1, Data: make([]byte, sysmem.LargeBytes)}))
		if n := testutil.Collections(1, func() { testutil.OK(t, l.Peek(1, new(raft.Log))) }); n != 1 {
			t.Errorf("got %d collections, want 1", n)
		}
	})
}

package store_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/monitoring/inspect"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/test/storetest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

func stagingKey(tree *storetest.Tree) string {
	return fmt.Sprint(internalkey.StagingPrefix, tree.Number)
}

// stage stores tree under a temporary owner, as a large transaction does.
func stage(m *store.Memory, tree *storetest.Tree) error {
	parts := tree.Parts(stagingKey(tree))
	parts[len(parts)-1].Timeout = time.Minute
	_, err := m.Commit(background, parts)
	return err
}

func TestStagedTreeEvictsNothing(t *testing.T) {
	m := store.NewMemory(2)
	defer m.Close()
	mustAdd(t, m, "session", time.Minute)
	_, err := m.Commit(background, storetest.NewTree(0, 1, 100).Parts("big"))
	testutil.OK(t, err)
	for i, key := range []string{"big", "copy"} {
		tree := storetest.NewTree(0, uint32(2+i), 100)
		before, _ := m.Size()
		testutil.OK(t, stage(m, tree))
		if size, _ := m.Size(); !has(m, "session") || m.Len() != 2 || size != before {
			t.Fatalf("%s is staged: %d items, %d bytes; want 2 and %d", key, m.Len(), size, before)
		}
		erase := wire.Part{Do: wire.DoErase, Key: []byte(stagingKey(tree))}
		_, err = m.Commit(background, []wire.Part{tree.RootPart(key), erase})
		testutil.OK(t, err)
		if has(m, "session") != (key == "big") || m.Len() != 2 {
			t.Errorf("%s is committed: %d items, with the session: %t", key, m.Len(), has(m, "session"))
		}
		testutil.OK(t, tree.Check(background, m, key))
	}
}

func TestStagedTreesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := store.NewMemory(1)
		defer m.Close()
		fill := func() {
			t.Helper()
			for i := range uint32(internalkey.MaxStagedTrees) {
				testutil.OK(t, stage(m, storetest.NewTree(0, 2+i, 50)))
			}
			if err := stage(m, storetest.NewTree(0, 1, 50)); err != store.ErrFull {
				t.Fatalf("one tree too many: %v, want ErrFull", err)
			}
		}
		wantNoPages := func(when string) {
			t.Helper()
			if pages, err := inspect.Of(m).ListPages(background, 0); len(pages) > 0 || err != nil || m.Len() != 0 {
				t.Fatalf("%s: %d pages and %d records are left, %v", when, len(pages), m.Len(), err)
			}
		}
		fill()
		synctest.Sleep(time.Minute)
		wantNoPages("after the TTL")
		fill()
		testutil.OK(t, m.Clear(background))
		wantNoPages("after a flush")
		fill()
	})
}

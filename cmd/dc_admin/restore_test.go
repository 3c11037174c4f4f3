package main

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

func TestRestoreWarnsOfStaleCaches(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		s := withSessions(t, "alpha")
		serve(t, storeNode{s})
		backUpAndRestore := func() (notes string) {
			file := filepath.Join(t.TempDir(), "backup")
			mustRun(t, "backup", file)
			_, _, notes = runWithStatus(t, "restore", file, "-discard")
			return notes
		}
		if notes := backUpAndRestore(); notes != "" {
			t.Errorf("got %q for a backup of TLS sessions", notes)
		}
		for _, limit := range []string{"1 -allow-flush", "2 -max-keys 10", "3 -max-keys 10 -keep", "4 -allow-flush"} {
			mustRun(t, strings.Fields("limit "+limit)...)
		}
		for db := range uint8(4) {
			_, err := s.Commit(t.Context(), []wire.Part{{Do: wire.DoStore, DB: db, Key: []byte("k")}})
			testutil.OK(t, err)
		}
		testutil.Golden(t, "restore-caches.golden", backUpAndRestore())
	})
}

// A jumpedNode reports that a restore has skipped entries whose keys were erased.
type jumpedNode struct{ storeNode }

func (jumpedNode) Restore(_ context.Context, backup io.Reader, _ bool) (raftstore.Restored, error) {
	_, err := io.Copy(io.Discard, backup)
	return raftstore.Restored{Read: 10, Sessions: 1, KeyErased: 7}, err
}

func TestRestoreExplainsErasedKeys(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		serve(t, jumpedNode{storeNode{withSessions(t, "alpha")}})
		file := filepath.Join(t.TempDir(), "backup")
		mustRun(t, "backup", file)
		var out strings.Builder
		testutil.OK(t, run(t.Context(), []string{"restore", file}, &out, &out))
		testutil.Golden(t, "restore-erased.golden", out.String())
	})
}

func TestRestoreNamesTheFlagsForNewOwners(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		s := withSessions(t)
		serve(t, storeNode{s})
		setOwners := func(names ...string) {
			_, err := access.GuardOf(s).Change(t.Context(), func(p *access.Policy) error {
				p.Rules = make(map[string]access.Rule)
				for i, name := range names {
					p.Rules[name] = access.Rule{Write: access.Grant{Databases: []int{i + 1}}}
				}
				return nil
			})
			testutil.OK(t, err)
		}
		setOwners("shop", "forum", "wiki")
		for db := range uint8(3) {
			_, err := s.Commit(t.Context(), []wire.Part{{Do: wire.DoStore, DB: db + 1, Key: []byte("k")}})
			testutil.OK(t, err)
		}
		file := filepath.Join(t.TempDir(), "backup")
		mustRun(t, "backup", file)
		setOwners("blog", "board", "wiki")

		var transcript strings.Builder
		for _, flags := range []string{"", " -discard -skip-db 1", " -discard -skip-db 1,2 -reassign-db 2",
			" -discard -skip-db 1 -reassign-db 2"} {
			code, out, notes := runWithStatus(t, append([]string{"restore", file}, strings.Fields(flags)...)...)
			if code == 0 {
				notes = ""
			}
			fmt.Fprintf(&transcript, "$ dc_admin restore FILE%s\n%s%sexit status %d\n", flags, out, notes, code)
		}
		testutil.Golden(t, "restore-owners.golden", transcript.String())
	})
}

package main

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/monitoring/inspect"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

var runsOfSpaces = regexp.MustCompile(` +`)

// expectTable runs a command, and compares its output with the lines in want, whatever the widths of the columns.
func expectTable(t *testing.T, args string, want ...string) {
	t.Helper()
	got := runsOfSpaces.ReplaceAllString(mustRun(t, strings.Fields(args)...), " ")
	if all := strings.Join(want, "\n") + "\n"; got != all {
		t.Errorf("%s prints\n%s\nwant\n%s", args, got, all)
	}
}

func TestRecordsSummary(t *testing.T) {
	runSerialBubble(t, "memory", func(t *testing.T) {
		m := store.NewMemory(0)
		defer m.Close()
		serve(t, admin.Memory{Name: "n1", Sessions: m.Len, Records: m})
		testRecordsSummary(t, m)
	})
	runSerialBubble(t, "node", func(t *testing.T) {
		s := withSessions(t)
		serve(t, storeNode{s})
		testRecordsSummary(t, s)
		var summary admin.KeySummary
		testutil.OK(t, json.Unmarshal([]byte(mustRun(t, "records", "-summary", "-db", "1", "-json")), &summary))
		list, err := s.Databases(t.Context())
		testutil.OK(t, err)
		if d := list[1]; summary.Keys != d.Keys || summary.Bytes != d.Bytes {
			t.Errorf("the summary is %+v, but the status has %+v", summary, d)
		}
	})
}

func testRecordsSummary(t *testing.T, s store.Keyspace) {
	put := func(db uint8, key string, size int) wire.Part {
		return wire.Part{Do: wire.DoStore, DB: db, Key: []byte(key),
			Record: wire.Record{Value: make([]byte, size-len(key)), Timeout: time.Hour}}
	}
	parts := []wire.Part{put(0, "a:\x1b[2J", 30), put(0, "counter", 20), put(0, internalkey.Prefix+"x", 900),
		put(1, "shop:cart:1", 300), put(1, "shop:cart:2", 400), put(1, "sess:large", 100)}
	for i := range inspect.WalkStep + 100 {
		parts = append(parts, put(1, fmt.Sprint("sess:", i), 10))
	}
	_, err := s.Commit(t.Context(), parts)
	testutil.OK(t, err)

	const header = "DB PREFIX KEYS SIZE LARGEST KEY"
	expectTable(t, "records -summary", header,
		"1 sess: 601 6.0 KiB sess:large (100 B)",
		"1 shop:cart: 2 700 B shop:cart:2 (400 B)",
		`0 a: 1 30 B "a:\x1b[2J" (30 B)`,
		"0 (other) 1 20 B counter (20 B)",
		" (total) 605 6.7 KiB")
	expectTable(t, "records -summary -db 1 -limit 1", header,
		"1 sess: 601 6.0 KiB sess:large (100 B)",
		"1 (other) 2 700 B shop:cart:2 (400 B)",
		" (total) 603 6.6 KiB")
	expectTable(t, "records -summary -prefix shop:", header,
		"1 shop:cart: 2 700 B shop:cart:2 (400 B)",
		" (total) 2 700 B")
	expectTable(t, "records -summary -db 2", header, " (total) 0 0 B")
}

package main

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// withRecords stores a record in each of the first four databases of s, and the internal records that a flush of one
// database must keep. It returns a function that lists the databases that still have their record.
func withRecords(t *testing.T, s store.Keyspace) (remaining func() []int) {
	names := []store.Name{{Key: internalkey.Functions}, {Key: internalkey.TicketsPrefix + "web"}}
	internal := len(names)
	for db := range uint8(4) {
		names = append(names, store.Name{DB: db, Key: "k"})
	}
	for _, name := range names {
		_, err := s.Commit(t.Context(), []wire.Part{{Do: wire.DoStore, DB: name.DB, Key: []byte(name.Key),
			Record: wire.Record{Value: []byte("value")}}})
		testutil.OK(t, err)
	}
	return func() (databases []int) {
		records, err := s.Read(t.Context(), names, store.Values)
		testutil.OK(t, err)
		for i, r := range records {
			switch isKept := string(r.Value) == "value"; {
			case i < internal && !isKept:
				t.Errorf("the internal record %q is gone", names[i].Key)
			case i >= internal && isKept:
				databases = append(databases, int(names[i].DB))
			}
		}
		return databases
	}
}

func TestFlushOfDatabases(t *testing.T) {
	for name, open := range map[string]func(*testing.T) store.Keyspace{
		"node": func(t *testing.T) store.Keyspace {
			s := withSessions(t, "alpha")
			serve(t, storeNode{s})
			t.Cleanup(func() { testutil.OK(t, s.Have(context.Background(), []byte("alpha"))) })
			return s
		},
		"memory": func(t *testing.T) store.Keyspace {
			m := store.NewMemory(0)
			t.Cleanup(func() { m.Close() })
			serve(t, admin.Memory{Name: "n1", Sessions: m.Len, Records: m})
			return m
		},
	} {
		runSerialBubble(t, name, func(t *testing.T) {
			remaining := withRecords(t, open(t))
			for _, test := range []struct {
				args, out string
				left      []int
			}{
				{"-db 0", "Deleted all 1 records of database 0.\n", []int{1, 2, 3}},
				{"-db 3,1 -db 3", "Deleted all 2 records of databases 1, 3.\n", []int{2}},
				{"-db 0,2 -json", "{\n  \"records\": 1\n}\n", nil},
			} {
				out := mustRun(t, strings.Fields("flush records -yes "+test.args)...)
				if left := remaining(); out != test.out || !slices.Equal(left, test.left) {
					t.Errorf("%s: printed %q and left %v; want %q and %v", test.args, out, left, test.out, test.left)
				}
			}
		})
	}
}

func TestFlushOfDatabasesRefusesUnclearRequests(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		s := withSessions(t, "alpha")
		serve(t, storeNode{s})
		remaining := withRecords(t, s)
		for args, want := range map[string]string{
			"flush sessions -db 1 -yes":  `-db applies only to "flush records"`,
			"flush records -db 1":        "deletes all records of database 1: add -yes",
			"flush records -db= -yes":    "-db",
			"flush records -db , -yes":   "-db",
			"flush records -db 1,x -yes": "from 0 to 63",
			"flush records -db 64 -yes":  "from 0 to 63",
		} {
			code, _, notes := runWithStatus(t, strings.Fields(args)...)
			if code != 2 || !strings.Contains(notes, want) || len(remaining()) != 4 {
				t.Errorf("%s: exit status %d, printed %q, left %v", args, code, notes, remaining())
			}
		}
		testutil.OK(t, s.Have(t.Context(), []byte("alpha")))
	})
}

// A failingFlush is a store that cannot empty database 2.
type failingFlush struct{ *store.Memory }

func (f failingFlush) Commit(ctx context.Context, parts []wire.Part) (uint64, error) {
	if parts[0].Do == wire.DoEmpty && parts[0].DB == 2 {
		return 0, errors.New("the disk has failed")
	}
	return f.Memory.Commit(ctx, parts)
}

func TestFlushOfDatabasesReportsAPartialResult(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		m := store.NewMemory(0)
		defer m.Close()
		serve(t, admin.Memory{Name: "n1", Sessions: m.Len, Records: failingFlush{m}})
		remaining := withRecords(t, m)
		code, out, notes := runWithStatus(t, "flush", "records", "-db", "1,2,3", "-yes")
		if code != 1 || out != "" || !strings.Contains(notes, "records of database 1, but failed at database 2") {
			t.Errorf("exit status %d, printed %q and %q", code, out, notes)
		}
		if left := remaining(); !slices.Equal(left, []int{0, 2, 3}) {
			t.Errorf("the databases %v are left", left)
		}
	})
}

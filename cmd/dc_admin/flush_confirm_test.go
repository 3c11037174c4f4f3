package main

import (
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/store"
)

// TestFlushOfADatabaseAsksForConfirmation checks that, on a terminal, "flush records -db" deletes the records only if
// the user confirms or -yes is given.
func TestFlushOfADatabaseAsksForConfirmation(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		for _, test := range []struct {
			answer       string
			yes, deletes bool
		}{
			{answer: "y\n", deletes: true},
			{answer: "n\n"},
			{answer: ""},
			{yes: true, deletes: true},
		} {
			m := store.NewMemory(0)
			t.Cleanup(func() { m.Close() })
			serve(t, admin.Memory{Name: "n1", Sessions: m.Len, Records: m})
			remaining := withRecords(t, m)
			at := testutil.Address(t, os.Getenv("DC_ADMIN_CONNECT"))
			opts, _ := newOptions()
			opts.yes, opts.db = test.yes, []int{2}
			opts.connect = append(opts.connect[:0], at)
			var notes strings.Builder
			c := &call{options: opts, operands: []string{"records"}, out: io.Discard, stderr: &notes,
				promptInput: strings.NewReader(test.answer)}

			err := c.execute(t.Context(), flushCommand(), at)
			isDeleted := !slices.Contains(remaining(), 2)
			if (err == nil) != test.deletes || isDeleted != test.deletes {
				t.Errorf("%+v: got the error %v; deleted: %t", test, err, isDeleted)
			}
			hasAsked := strings.Contains(notes.String(), "deletes all records of database 2. Continue?")
			if hasAsked == test.yes {
				t.Errorf("%+v: printed %q", test, &notes)
			}
		}
	})
}

package raftstore_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

func TestRecordKeys(t *testing.T) { testutil.Bubble(t, testRecordKeys) }

func testRecordKeys(t *testing.T) {
	s, err := raftstore.Open(raftstore.Config{Name: "n1", Dir: t.TempDir()})
	testutil.OK(t, err)
	defer s.Close()
	testutil.Until(t, s.Ready)
	for _, key := range []string{"a1", "a2", "b1"} {
		_, err := s.Put(t.Context(), []byte(key), wire.Record{}, wire.Condition{})
		testutil.OK(t, err)
	}
	keys, err := s.RecordKeys(t.Context(), []byte("a"), 10)
	testutil.OK(t, err)
	got := []string{}
	for _, key := range keys {
		got = append(got, string(key))
	}
	if slices.Sort(got); fmt.Sprint(got) != "[a1 a2]" {
		t.Errorf("%q", got)
	}
	if keys, err := s.RecordKeys(t.Context(), nil, 2); err != nil || len(keys) != 2 {
		t.Errorf("%q, %v", keys, err)
	}
}

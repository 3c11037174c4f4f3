package raftstore

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
)

// TestStatusDecodesAsFacts checks that the JSON field names of probe.Facts match those of Status, because members
// decode each other's Status into a probe.Facts.
func TestStatusDecodesAsFacts(t *testing.T) {
	t.Parallel()
	now := time.Now().UTC()
	b, err := json.Marshal(Status{ID: "n1/1", Applied: 2, LastIndex: 3, Process: Process{ReadsLevel: 11,
		HoldsLevel: true, SealedBy: "a:b", SealsWith: "a", SealedSince: &now}})
	testutil.OK(t, err)
	var got probe.Facts
	testutil.OK(t, json.Unmarshal(b, &got))
	if got.SealedSince == nil || !got.SealedSince.Equal(now) {
		t.Errorf("sealed since %v", got.SealedSince)
	}
	got.SealedSince = nil
	if want := (probe.Facts{Self: "n1/1", Applied: 2, LastIndex: 3, ReadsLevel: 11, HoldsLevel: true, SealedBy: "a:b",
		SealsWith: "a"}); got != want {
		t.Errorf("%+v, not %+v", got, want)
	}
}

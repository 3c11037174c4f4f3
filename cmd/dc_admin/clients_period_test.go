package main

import (
	"testing"

	"github.com/distcache/distcache/raftstore"
)

func TestUsagePeriodBeginsAtTheLatestStart(t *testing.T) {
	members := []raftstore.Member{
		{Name: "n1", Process: raftstore.Process{Uptime: 86400}},
		{Name: "n2", Process: raftstore.Process{Uptime: 75}},
		{Name: "n3", Error: "connection refused"},
	}
	if got, want := describeLatestStart(members), "n2 started 1m15s ago"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got, want := describeLatestStart(nil), "the last start of a node"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

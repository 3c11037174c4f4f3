package admin_test

import (
	"slices"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/raftstore"
)

func TestEveryServedCertificateIsChecked(t *testing.T) {
	const day = 24 * time.Hour
	soon, past := time.Now().Add(5*day+time.Hour), time.Date(2020, 1, 2, 0, 0, 0, 0, time.UTC)
	served := admin.NewRecent(&loadstats.Recent{Certificates: []loadstats.Certificate{
		{Expires: soon}, {Listener: "redis-auth", Expires: past, Trouble: "no key"}}})
	want := []loadstats.Problem{
		{Node: "n1", Kind: "certificate", Text: "its certificate is valid for 5 more days", Warning: true},
		{Node: "n1", Kind: "certificate", Text: "its certificate for -redis-auth expired on 2020-01-02"},
		{Node: "n1", Kind: "certificate", Warning: true,
			Text: "its new certificate was refused, and the previous one is still in use for -redis-auth: no key"},
	}
	node := raftstore.Process{Certificate: "node n1", Expires: &soon, Recent: served}
	if got := admin.ProcessProblems("n1", node); !slices.Equal(got, want) {
		t.Errorf("a node: got %v, want %v", got, want)
	}
	memory := raftstore.Status{Node: "n1", Role: admin.RoleMemory, Process: raftstore.Process{Recent: served}}
	if got := admin.Problems(memory, nil); !slices.Equal(got, want) {
		t.Errorf("a server with -memory: got %v, want %v", got, want)
	}
}

package admin

import (
	"encoding/json"
	"net/http/httptest"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

func TestOverviewHasThePagesOfUnreachableMembers(t *testing.T) {
	const url = "http://cache2:9100/"
	up := raftstore.Member{Name: "n2", Role: raftstore.RoleFollower, Process: raftstore.Process{Page: url}}
	down := raftstore.Member{Name: "n2", Role: raftstore.RoleUnreachable}
	node := &fakeNode{members: []raftstore.Member{up}}
	s := &Server{node: node}
	s.sample(t.Context()) // No browser has asked while the member was up.
	for i, step := range []struct {
		member raftstore.Member
		want   string
	}{{down, url}, {down, url}, {raftstore.Member{Name: "n2", Role: raftstore.RoleFollower}, ""}, {down, ""}} {
		node.members = []raftstore.Member{step.member}
		response := httptest.NewRecorder()
		s.overview(response, httptest.NewRequest("GET", "/v1/overview", nil))
		var o Overview
		testutil.OK(t, json.Unmarshal(response.Body.Bytes(), &o))
		if got := o.Members[0].Page; got != step.want {
			t.Errorf("step %d: got the page %q, want %q", i, got, step.want)
		}
	}
}

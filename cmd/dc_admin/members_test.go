package main

import (
	"bytes"
	"encoding/json"
	"io"
	"reflect"
	"strings"
	"testing"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

var threeMembers = []raftstore.Member{
	{Name: "n1", Address: "10.0.0.1:7001", Voter: true, Role: raftstore.RoleLeader, Applied: 120345, Sessions: 34567,
		Process: raftstore.Process{Version: "1.2.3", Uptime: 3*86400 + 4*3600 + 59}},
	{Name: "n2", Address: "cache-2.example.net:7001", Voter: true, Role: raftstore.RoleUnreachable,
		Error: "connection refused"},
	{Name: "n3", Address: "10.0.0.3:7001", Role: raftstore.RoleFollower, Applied: 120000, Lag: 345, Sessions: 34001,
		Records: 4000},
}

func TestMembers(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		serve(t, &fakeNode{status: followerStatus, members: threeMembers})
		testutil.Golden(t, "members.golden", mustRun(t, "members"))
	})
}

func TestMembersJSON(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		for _, want := range [][]raftstore.Member{threeMembers, {}} {
			serve(t, &fakeNode{members: want})
			var got []raftstore.Member
			if err := json.Unmarshal([]byte(mustRun(t, "-json", "members")), &got); err != nil ||
				!reflect.DeepEqual(got, want) {
				t.Errorf("got %+v, %v", got, err)
			}
		}
	})
}

func TestMembersOfMemory(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		serve(t, admin.Memory{Name: "n1", Sessions: func() int { return 0 }})
		got := errorOutput(t, run(t.Context(), []string{"members"}, nil, io.Discard))
		testutil.Golden(t, "members-memory.golden", got)
	})
}

// TestNotReadyReasonIsShown checks that "members" and "check" print the reason that a member gives for not being ready.
func TestNotReadyReasonIsShown(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		const why = "catching up: 531 log entries to go"
		node := &fakeNode{status: raftstore.Status{Node: "n1", Role: raftstore.RoleLeader, Leader: "n1", Voter: true},
			members: []raftstore.Member{{Name: "n1", Voter: true, Role: raftstore.RoleLeader},
				{Name: "n2", Voter: true, Role: raftstore.RoleFollower, Lag: 531, Reason: why},
				{Name: "n3", Voter: true, Role: raftstore.RoleFollower}}}
		serve(t, node)
		if got := mustRun(t, "members"); !strings.HasSuffix(got, "\n\nn2: "+why+"\n") {
			t.Error(got)
		}
		var out bytes.Buffer
		if err := run(t.Context(), []string{"check"}, &out, io.Discard); err == nil ||
			out.String() != "n2: it is not ready: "+why+"\n" {
			t.Errorf("got %v, %q", err, &out)
		}
	})
}

package main

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

var followerStatus = raftstore.Status{
	Node: "n2", ID: "n2/3f9c0a51", Address: "10.0.0.2:7001", Role: raftstore.RoleFollower, Voter: true,
	Leader: "n1", LeaderAt: "10.0.0.1:7001", Term: 7,
	LastIndex: 120345, Commit: 120345, Applied: 120344, Flushed: 120100,
	Sessions: 34567, Limit: 1000000, StateSize: 45 << 20, LogSize: 1234567, LogKind: "wal", Reads: "linearizable",
	Process: raftstore.Process{Version: "1.2.3-4-gabcdef0", Uptime: 3725},
}

func TestStatus(t *testing.T) {
	alone := raftstore.Status{
		Node: "n1", Role: raftstore.RoleLeader, Voter: true, Leader: "n1", Term: 2,
		LastIndex: 4, Commit: 4, Applied: 4, Sessions: 1, StateSize: 1000, LogSize: 32 << 10, Reads: "local",
	}
	lost := followerStatus
	lost.Role, lost.Voter, lost.Leader, lost.LeaderAt = raftstore.RoleRemoved, false, "", ""
	lost.Reason = "this node was removed from its cluster\x1b[31m\nby n1"
	busy := followerStatus
	busy.Doing = "compacting its files"
	busy.LogKind, busy.LogFree = "bolt", 1000000
	busy.Clocks = "n3 is 1h0m0s ahead"
	busy.Bytes, busy.MaxBytes, busy.Records = 30<<20, 8<<30, 567
	busy.DiskFree, busy.DiskReserve = 200<<20, 256<<20
	busy.DiskTrouble = "the disk is nearly full: 200.0 MiB free, and the reserve is 256.0 MiB"
	turning, sealed := followerStatus, followerStatus
	turning.SealedBy = "1b7f3c5a9d2e4f60:7d1f"
	turning.SealTrouble = "n3 has no seal key, and n2 has one: n3 needs a copy of that key file"
	sealed.SealedBy, sealed.SealsWith, sealed.Plain = turning.SealedBy, "1b7f3c5a9d2e4f60", 12
	clean, since := sealed, time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)
	clean.Plain, clean.SealedSince = 0, &since
	sealed.OlderSessions, sealed.OlderRecords = 5, 3
	clean.SealedBy, clean.SealCommon = "0a9c24fc8ac65c14:99aa "+clean.SealedBy, true
	absent := clean
	absent.SealCommon = false
	newer := sealed
	newer.SealedBy += " 5c14a9c24fc8ac60:99aa"
	for name, node := range map[string]admin.Node{
		"status-clean":    &fakeNode{status: clean},
		"status-absent":   &fakeNode{status: absent},
		"status-sealing":  &fakeNode{status: turning},
		"status-newring":  &fakeNode{status: newer},
		"status-sealed":   &fakeNode{status: sealed},
		"status-busy":     &fakeNode{status: busy},
		"status-follower": &fakeNode{status: followerStatus},
		"status-alone":    &fakeNode{status: alone},
		"status-removed":  &fakeNode{status: lost},
		"status-memory":   admin.Memory{Name: "n1", Limit: 500, Sessions: func() int { return 17 }},
	} {
		runSerialBubble(t, name, func(t *testing.T) {
			serve(t, node)
			testutil.Golden(t, name+".golden", mustRun(t, "status"))
		})
	}
}

func TestStatusJSON(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		serve(t, &fakeNode{status: followerStatus})
		for _, args := range [][]string{{"status", "-json"}, {"-json", "status"}} {
			var got raftstore.Status
			if err := json.Unmarshal([]byte(mustRun(t, args...)), &got); err != nil || got != followerStatus {
				t.Errorf("%q: got %+v, %v", args, got, err)
			}
		}
	})
}

func TestUptime(t *testing.T) {
	for n, want := range map[int64]string{
		0: "0s", 59: "59s", 60: "1m0s", 3599: "59m59s", 3600: "1h0m", 86399: "23h59m", 86400: "1d0h",
		360 * 86400: "360d0h",
	} {
		if got := formatSeconds(n); got != want {
			t.Errorf("%d: got %s, want %s", n, got, want)
		}
	}
}

func TestStatusListsTheSameTroubleAsCheck(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		node := healthyNode()
		p := &node.status.Process
		p.Divergence, p.CertificateTrouble, p.DiskSlow, p.Insecure = "n3 differs", "wrong CA", "the disk is slow", true
		node.members[1].Process = *p
		serve(t, node)
		problems, _ := runCheck(t)
		if strings.Count(problems, "\n") != 4 {
			t.Fatalf("want four problems:\n%s", problems)
		}
		status := mustRun(t, "status")
		for line := range strings.Lines(problems) {
			if !strings.Contains(status, strings.TrimPrefix(line, "n2: ")) {
				t.Errorf("the status lacks %q:\n%s", line, status)
			}
		}
	})
}

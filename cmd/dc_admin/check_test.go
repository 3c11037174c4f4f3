package main

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

// runCheck runs "dc_admin check" with args and returns its output and exit status. It fails the test if anything is
// written to stderr.
func runCheck(t *testing.T, args ...string) (out string, status int) {
	t.Helper()
	var stdout, stderr bytes.Buffer
	err := run(t.Context(), append([]string{"check"}, args...), &stdout, &stderr)
	status = config.Exit(program, err, &stderr)
	if stderr.Len() > 0 {
		t.Errorf("%q: on stderr: %s", args, &stderr)
	}
	return stdout.String(), status
}

// healthyNode returns a fake follower, n2, in a healthy three-node cluster.
func healthyNode() *fakeNode {
	f := &fakeNode{status: followerStatus}
	for i, name := range []string{"n1", "n2", "n3"} {
		m := raftstore.Member{Name: name, Voter: true, Role: raftstore.RoleFollower, Lag: uint64(i)}
		m.Process = followerStatus.Process
		if name == followerStatus.Leader {
			m.Role = raftstore.RoleLeader
		}
		f.members = append(f.members, m)
	}
	return f
}

func TestEvictionWarningKeepsTheExitStatus(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		for refusing, want := range map[string]int{"": 0, "it is full": 1} {
			node := healthyNode()
			node.status.Databases = &raftstore.Databases{{DB: 1, Evicted: 9}, {DB: 2, Refusing: refusing},
				{DB: 3, Evicted: 9, Evicting: "the cause"}}
			serve(t, node)
			out, status := runCheck(t)
			warns := strings.Contains(out, "evicted from database 3") && !strings.Contains(out, "database 1")
			if !warns || status != want {
				t.Errorf("got the exit status %d, want %d and a warning for database 3:\n%s", status, want, out)
			}
		}
	})
}

func TestCheck(t *testing.T) {
	for name, try := range map[string]struct {
		spoil func(f *fakeNode)
		want  []string
	}{
		"well": {func(*fakeNode) {}, nil},
		"lag within the limit": {func(f *fakeNode) {
			f.members[2].Lag = admin.MaxLag
		}, nil},
		"another uptime": {func(f *fakeNode) {
			f.members[2].Uptime = 1
		}, nil},
		"not ready": {func(f *fakeNode) {
			f.notReady = "a read was not answered"
		}, []string{"n2: not ready: a read was not answered"}},
		"a clock": {func(f *fakeNode) {
			f.status.Clocks = "n3 is 1h0m0s ahead"
		}, []string{"clocks: n3 is 1h0m0s ahead"}},
		"lag": {func(f *fakeNode) {
			f.members[2].Lag = admin.MaxLag + 1
		}, []string{"n3: 10001 log entries behind"}},
		"another version": {func(f *fakeNode) {
			f.members[0].Version = "1.2.2"
		}, []string{"n1: runs version 1.2.2, but n2 runs 1.2.3-4-gabcdef0"}},
		"a member without a version": {func(f *fakeNode) {
			f.members[0].Process = raftstore.Process{}
		}, []string{"n1: runs version unknown, but n2 runs 1.2.3-4-gabcdef0"}},
		"another seal key": {func(f *fakeNode) {
			f.members[0].SealTrouble = "n2 has no seal key, and n1 has one: n2 needs a copy of that key file"
		}, []string{"n1: seal key: n2 has no seal key, and n1 has one: n2 needs a copy of that key file"}},
		"a full disk": {func(f *fakeNode) {
			f.members[2].DiskTrouble = "the disk is nearly full: 2.0 MiB free, and the reserve is 256.0 MiB"
		}, []string{"n3: the disk is nearly full: 2.0 MiB free, and the reserve is 256.0 MiB"}},
		"no certificates": {func(f *fakeNode) {
			f.members[2].Insecure = true
		}, []string{"n3: peer port has no TLS: anyone who can reach it can read and change every session"}},
		"a certificate that expires": {func(f *fakeNode) {
			soon := time.Now().Add(73 * time.Hour)
			f.members[2].Certificate, f.members[2].Expires = "distcache://c/node/n3", &soon
		}, []string{"n3: its certificate is valid for 3 more days"}},
		"a short-lived certificate beside one that was not renewed": {func(f *fakeNode) {
			now := time.Now()
			for i, age := range []time.Duration{time.Hour, 30 * 24 * time.Hour} {
				m := &f.members[i+1]
				m.Certificate = "distcache://c/node/" + m.Name
				m.ValidFrom, m.Expires = now.Add(-age), new(now.Add(73*time.Hour))
			}
		}, []string{"n3: its certificate is valid for 3 more days"}},
		"a refused certificate": {func(f *fakeNode) {
			f.members[2].CertificateTrouble = "no usage"
		}, []string{"n3: its new certificate was refused, and the previous one is still in use: no usage"}},
		"an expired certificate": {func(f *fakeNode) {
			past := time.Date(1999, 1, 2, 3, 4, 5, 0, time.UTC)
			f.members[2].Certificate, f.members[2].Expires = "distcache://c/node/n3", &past
		}, []string{"n3: its certificate expired on 1999-01-02"}},
		"a member without a leader": {func(f *fakeNode) {
			f.members[2].Role = raftstore.RoleCandidate
		}, []string{"n3: it has no leader"}},
		"a joining member": {func(f *fakeNode) {
			f.members[2].Role, f.members[2].Voter = raftstore.RoleJoining, false
		}, []string{"n3: it is joining, not a voter"}},
		"a nonvoter": {func(f *fakeNode) {
			f.members[2].Voter = false
		}, []string{"n3: it does not vote"}},
		"control characters are replaced": {func(f *fakeNode) {
			f.members[0].Version = "\x1b[31m\n"
		}, []string{"n1: runs version \ufffd[31m; , but n2 runs 1.2.3-4-gabcdef0"}},
		"listing members fails": {func(f *fakeNode) {
			f.err = raftstore.ErrRemoved
		}, []string{raftstore.ErrRemoved.Error()}},
		"no leader": {func(f *fakeNode) {
			f.status.Role, f.status.Leader = raftstore.RoleCandidate, ""
			f.notReady = "no leader: this node is candidate"
			f.members[0].Role, f.members[0].Error = raftstore.RoleUnreachable, "connection refused"
			f.members[2].Role, f.members[2].Error = raftstore.RoleUnreachable, "no answer\nin time"
			f.members[1].Role = raftstore.RoleCandidate
		}, []string{
			"no leader: 1 of 3 voters responds (n2), but a quorum is 2; no response from n1, n3" + recoveryHint,
			"n2: not ready: no leader: this node is candidate",
			"n1: unreachable (a voter): connection refused",
			"n3: unreachable (a voter): no answer; in time",
		}},
		"several problems on one member": {func(f *fakeNode) {
			f.members[2] = raftstore.Member{Name: "n3", Role: raftstore.RoleStopped, Lag: admin.MaxLag + 1}
		}, []string{
			"n3: it is stopped, not a voter",
			"n3: 10001 log entries behind",
			"n3: runs version unknown, but n2 runs 1.2.3-4-gabcdef0",
		}},
	} {
		runSerialBubble(t, name, func(t *testing.T) {
			f := healthyNode()
			try.spoil(f)
			serve(t, f)
			out, status := runCheck(t)
			var lines []string
			if out != "" {
				lines = strings.Split(strings.TrimSuffix(out, "\n"), "\n")
			}
			if !slices.Equal(lines, try.want) || (status == 0) != (try.want == nil) || status > 1 {
				t.Errorf("exit status %d, got\n%s\nwant\n%s", status, out, strings.Join(try.want, "\n"))
			}
			out, again := runCheck(t, "-json")
			var got struct {
				OK       *bool
				Problems []loadstats.Problem
			}
			err := json.Unmarshal([]byte(out), &got)
			if err != nil || got.OK == nil || *got.OK != (status == 0) || again != status ||
				got.Problems == nil || len(got.Problems) != len(lines) {
				t.Errorf("exit status %d, %v, got %s", again, err, out)
			}
		})
	}
}

// TestCheckMemory checks that "check" reports no problems for an in-memory server, which has no cluster.
func TestCheckMemory(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		serve(t, admin.Memory{Name: "n1", Sessions: func() int { return 0 }})
		if out, status := runCheck(t); out != "" || status != 0 {
			t.Errorf("exit status %d, got %s", status, out)
		}
	})
}

// TestCheckWaitsForAnElection checks that "dc_admin check" waits briefly for an election to finish before it reports
// that the cluster has no leader.
func TestCheckWaitsForAnElection(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		f := healthyNode()
		e := &electingNode{fakeNode: *f, next: "n3", done: true, left: 3}
		e.status.Role = raftstore.RoleCandidate
		serve(t, e)
		if out, status := runCheck(t); out != "" || status != 0 {
			t.Errorf("exit status %d, got %s", status, out)
		}
	})
}

// TestCheckWithoutANode checks that a connection failure is reported like any other problem, both as text and as JSON.
func TestCheckWithoutANode(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		t.Setenv("DC_ADMIN_CONNECT", "UNIX:/nobody/listens")
		const want = "cannot connect: dial unix /nobody/listens: connect: no such file or directory"
		if out, status := runCheck(t); out != want+"\n" || status != 1 {
			t.Errorf("exit status %d, got %s", status, out)
		}
		out, status := runCheck(t, "-json")
		var got struct {
			OK       bool
			Problems []loadstats.Problem
		}
		err := json.Unmarshal([]byte(out), &got)
		if err != nil || got.OK || status != 1 ||
			!reflect.DeepEqual(got.Problems, []loadstats.Problem{{Kind: admin.CheckError, Text: want}}) {
			t.Errorf("exit status %d, %v, got %s", status, err, out)
		}
	})
}

func TestCheckInterrupted(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		serve(t, healthyNode())
		got := errorOutput(t, run(ctx, []string{"check"}, io.Discard, io.Discard))
		if got != "dc_admin: interrupted\n" {
			t.Errorf("got %s", got)
		}
	})
}

// TestCheckOneProcess checks that -alive and -ready consider only the connected process, so that a container is not
// restarted because another node is down.
func TestCheckOneProcess(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		f := healthyNode()
		f.members[2].Role = raftstore.RoleUnreachable
		serve(t, f)
		for _, try := range []struct {
			flag, notReady, stuck, want string
			status                      int
		}{
			{flag: "-alive"},
			{flag: "-ready"},
			{flag: "-alive", notReady: "no leader"},
			{flag: "-ready", notReady: "no leader", want: "not ready: no leader\n", status: 1},
			{flag: "-alive", stuck: "a lock", want: "not alive: a lock\n", status: 1},
		} {
			f.notReady, f.stuck = try.notReady, try.stuck
			if out, status := runCheck(t, try.flag); out != try.want || status != try.status {
				t.Errorf("%+v: status %d, %q", try, status, out)
			}
		}
		t.Setenv("DC_ADMIN_CONNECT", "UNIX:/nonexistent/socket")
		if out, status := runCheck(t, "-alive"); status != 1 || !strings.Contains(out, "cannot connect") {
			t.Errorf("without a node: status %d, %q", status, out)
		}
	})
}

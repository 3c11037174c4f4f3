package main

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

// init disables the "still running" notices, so that the output that tests compare does not depend on the machine's
// speed.
func init() { firstNotice = time.Hour }

func setFirstNotice(t *testing.T, d time.Duration) {
	before := firstNotice
	t.Cleanup(func() { firstNotice = before })
	firstNotice = d
}

func TestNoticesOnlyWithoutProgress(t *testing.T) {
	setFirstNotice(t, 3*time.Second)
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		var a activity
		notices, start := make(chan time.Duration, 100), time.Now()
		go func() {
			defer close(notices)
			a.watch(ctx, func(context.Context) string { return "" }, func(string) { notices <- time.Since(start) })
		}()
		synctest.Sleep(time.Second / 2)
		for range 10 {
			a.steps.Add(1)
			synctest.Sleep(time.Second)
		}
		resume := a.pause()
		synctest.Sleep(10 * time.Second)
		resume()
		synctest.Sleep(time.Minute)
		cancel()
		var got []time.Duration
		for at := range notices {
			got = append(got, at)
		}
		if want := []time.Duration{24 * time.Second, 54 * time.Second}; !slices.Equal(got, want) {
			t.Errorf("notices after %v, want %v", got, want)
		}
	})
}

// A stalledNode is a fake node whose Backup and Compact methods block until they are canceled. Its Status method works
// normally.
type stalledNode struct{ fakeNode }

func (*stalledNode) Backup(ctx context.Context, _ io.Writer) error {
	<-ctx.Done()
	return ctx.Err()
}

func (*stalledNode) Compact(ctx context.Context) (raftstore.Compacted, error) {
	<-ctx.Done()
	return raftstore.Compacted{}, ctx.Err()
}

type writerFunc func(text string)

func (f writerFunc) Write(b []byte) (int, error) {
	f(string(b))
	return len(b), nil
}

// firstNoticeOf runs dc_admin with args until it prints a "still running" notice that contains the string want. It then
// cancels the command, and returns the command's error message.
func firstNoticeOf(t *testing.T, want string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	var notices string
	err := run(ctx, args, io.Discard, writerFunc(func(text string) {
		if notices += text; strings.Contains(notices, want) {
			cancel()
		}
	}))
	if !strings.HasPrefix(notices, "dc_admin: still running after ") || !strings.Contains(notices, want) {
		t.Errorf("%q: got the notices %q, want %q", args, notices, want)
	}
	return errorOutput(t, err)
}

func TestStallNotices(t *testing.T) {
	setFirstNotice(t, 3*time.Second)
	testutil.SerialBubble(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "nightly")
		serve(t, &stalledNode{fakeNode{status: raftstore.Status{Node: "n1", Role: raftstore.RoleCandidate},
			members: []raftstore.Member{{Name: "n1", Voter: true, Role: raftstore.RoleCandidate},
				{Name: "n2", Voter: true, Role: raftstore.RoleUnreachable, Error: "refused"}}}})
		got := firstNoticeOf(t, "waiting for the cluster to have a leader: 1 of 2 voters", "backup", file)
		if !strings.Contains(got, file+" is unchanged") {
			t.Errorf("the error does not name the file: %s", got)
		}

		serve(t, &stalledNode{fakeNode{status: raftstore.Status{Node: "n1", Role: raftstore.RoleLeader, Leader: "n1",
			Doing: "compacting its files"}}})
		firstNoticeOf(t, "n1 is compacting its files", "compact")

		serveRaw(t, func(c net.Conn) { context.AfterFunc(t.Context(), func() { c.Close() }) })
		for _, args := range []string{"status", "members", "top", "list", "records", "tickets", "join a:1", "leave"} {
			firstNoticeOf(t, " does not respond", append(strings.Fields(args), "-timeout", "1h")...)
		}
	})
}

func TestNoticeOfStalledInput(t *testing.T) {
	testutil.Large(t) // The clock of a bubble stands still while a goroutine reads from a real pipe.
	setFirstNotice(t, time.Millisecond)
	interval, timeout := noticeInterval, diagnosisTimeout
	t.Cleanup(func() { noticeInterval, diagnosisTimeout = interval, timeout })
	noticeInterval, diagnosisTimeout = 10*time.Millisecond, testutil.Timeout

	serve(t, storeNode{withSessions(t, "alpha")})
	stdin := os.Stdin
	t.Cleanup(func() { os.Stdin = stdin })
	for _, args := range []string{"backup -verify -", "restore -"} {
		r, w, err := os.Pipe()
		testutil.OK(t, err)
		defer w.Close()
		os.Stdin = r
		got := firstNoticeOf(t, "waiting for input", strings.Fields(args)...)
		if !strings.HasPrefix(got, "dc_admin: interrupted\n") {
			t.Errorf("%s: got %s", args, got)
		}
	}
}

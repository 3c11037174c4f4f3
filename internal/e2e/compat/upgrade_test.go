package compat

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/wire"
)

// The commits of the releases.
const (
	first  = "6861b53"
	second = "e655d4b5"
)

// A cluster becomes another version node by node, while clients write through dc_client: nothing is lost, and no
// request fails. The next version is this one with the tag "next", which changes every format once all nodes run it.
func TestUpgrades(t *testing.T) {
	if os.Getenv("DISTCACHE_UPGRADE") == "" {
		t.Skip("make upgrade runs clusters of several versions")
	}
	now := build(t, testutil.SourcePath("."), "now")
	next := build(t, testutil.SourcePath("."), "next", "-tags", "next")
	t.Run("first to now", func(t *testing.T) { // skipped in a clone without history
		before := build(t, sourceOf(t, first), first)
		t.Run("bolt", func(t *testing.T) { upgrade(t, before, now, "bolt", false) })
		t.Run("wal, sealed, with certificates", func(t *testing.T) { upgrade(t, before, now, "wal", true) })
	})
	t.Run("second to now", func(t *testing.T) { // the second release recognizes later formats
		before := build(t, sourceOf(t, second), second)
		t.Run("bolt", func(t *testing.T) {
			checkDowngradeRefused(t, before, upgrade(t, before, now, "bolt", false, checkOldNodeCannotJoin))
		})
		t.Run("wal, sealed, with certificates", func(t *testing.T) {
			checkDowngradeRefused(t, before, upgrade(t, before, now, "wal", true))
		})
	})
	t.Run("now to next", func(t *testing.T) {
		t.Run("bolt, sealed, with certificates", func(t *testing.T) {
			checkDowngradeRefused(t, now, upgrade(t, now, next, "bolt", true))
		})
		t.Run("wal", func(t *testing.T) {
			checkDowngradeRefused(t, now, upgrade(t, now, next, "wal", false, checkOldNodeCannotJoin))
		})
	})
}

// A fleet is a cluster whose nodes run one of two versions.
type upgradeCluster struct {
	recorder    // of the earlier version, for its helpers
	ctx         context.Context
	servers     []*procs.Server
	newerBackup string // a backup by the later version
}

// configure gives the servers their flags, and returns their addresses for a proxy.
func (f *upgradeCluster) configure(dir, log string, secure bool) (at []string) {
	f.t.Helper()
	var list []string
	for _, s := range f.servers {
		list = append(list, s.Name+"="+s.Peer)
	}
	if secure {
		f.admin(dir, "certs", "init", "ca")
		f.admin(dir, "certs", "new", "ca", "client", "web1")
	}
	for _, s := range f.servers {
		flags := []string{"-disk-reserve", "0", "-raft-log", log, "-cluster", strings.Join(list, ","),
			"-timeout", requestTimeout.String()}
		reach := s.Listen.String()
		if secure {
			f.admin(dir, "certs", "new", "ca", "node", s.Name, "127.0.0.1")
			free, err := procs.FreeAddresses(1)
			testutil.OK(f.t, err)
			reach = "TLS:" + free[0]
			flags = append(f.sealFlags(dir, "key-"+s.Name, "sealed"), append(flags[2:], "-certs",
				filepath.Join(dir, "ca", s.Name), "-listen", reach)...)
		}
		s.Flags(flags...)
		at = append(at, reach)
	}
	return at
}

// become has a node go on with the programs in a directory, and waits until it is ready.
func (f *upgradeCluster) restartWith(bin string, s *procs.Server) {
	f.t.Helper()
	testutil.OK(f.t, s.Stop())
	f.startWith(bin, s)
}

func (f *upgradeCluster) startWith(bin string, s *procs.Server) {
	f.t.Helper()
	s.Command[0] = filepath.Join(bin, "dc_server")
	testutil.OK(f.t, s.Start())
	testutil.Until(f.t, func() error {
		c := s.Admin()
		defer c.Close()
		why, err := c.Ready(f.ctx)
		if err == nil && why != "" {
			err = errors.New(why)
		}
		return errors.Join(err, s.Died())
	})
}

// lead has each node lead until the clients have made progress.
func (l *load) rotateLeadership() {
	f := l.upgradeCluster
	f.t.Helper()
	for _, s := range f.servers {
		testutil.Until(f.t, func() error {
			c := f.servers[1].Admin()
			defer c.Close()
			if err := c.Transfer(f.ctx, s.Name); err != nil {
				return err
			}
			st, err := s.Status(f.ctx)
			if err == nil && st.Role != "leader" {
				err = fmt.Errorf("%s is a %s", s.Name, st.Role)
			}
			return err
		})
		l.waitForProgress()
	}
}

// risen waits until all nodes are at the newest level that they read.
func (f *upgradeCluster) waitForNewestLevel() {
	f.t.Helper()
	for _, s := range f.servers {
		f.newestLevel(s)
	}
}

// checkOldNodeCannotJoin has a node of the earlier version ask a cluster that it can't read to take it in. Both ends say why not.
func checkOldNodeCannotJoin(f *upgradeCluster) {
	f.t.Helper()
	s, err := procs.NewServer(f.config(f.t.TempDir()), "n4")
	testutil.OK(f.t, err)
	s.Flags("-peer", s.Peer, "-join", f.servers[0].Peer, "-disk-reserve", "0")
	testutil.OK(f.t, s.Start())
	defer s.Kill()
	member, err := f.servers[0].Status(f.ctx)
	testutil.OK(f.t, err)
	why := fmt.Sprintf("this cluster is at level %d, and n4 reads %d", member.Level, member.Level-1)
	testutil.Until(f.t, func() error {
		st, err := s.Status(f.ctx)
		told := false
		for _, member := range f.servers {
			told = told || strings.Contains(member.Log(), "it runs too early a version")
		}
		if err == nil && (!told || !strings.Contains(st.Reason, why)) {
			err = fmt.Errorf("the node says %q, and the leader does: %v", st.Reason, told)
		}
		return err
	})
}

// upgrade takes a cluster from one version to another, and does with it what follows. It returns the cluster, which is
// stopped.
func upgrade(t *testing.T, before, after, log string, secure bool, then ...func(*upgradeCluster)) *upgradeCluster {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	t.Cleanup(cancel)
	dir := t.TempDir()
	f := &upgradeCluster{recorder: recorder{t: t, bin: before}, ctx: ctx}
	var err error
	f.servers, err = procs.NewCluster(f.config(dir), 3)
	testutil.OK(t, err)
	proxyFlags := []string{"-server", strings.Join(f.configure(dir, log, secure), ",")}
	if secure {
		proxyFlags = append(proxyFlags, "-certs", filepath.Join(dir, "ca", "web1"))
	}
	defer func() {
		for _, s := range f.servers {
			if s.Kill(); t.Failed() {
				t.Logf("%s said:\n%s", s.Name, s.Log())
			}
		}
	}()
	f.start(f.servers...)
	f.waitForNewestLevel()
	l := f.startLoad(after, proxyFlags)
	n1, n2, n3 := f.servers[0], f.servers[1], f.servers[2]
	l.step("n1 is upgraded, goes back, and forth again", func() {
		f.restartWith(after, n1)
		l.rotateLeadership()
		f.restartWith(before, n1)
		f.restartWith(after, n1)
	})
	l.step("n2 is upgraded", func() { f.restartWith(after, n2) })
	l.step("each leads", l.rotateLeadership)
	// n3 leads, and its version may not report the level with a read index. n1 must find out the level all the same.
	var want error
	if !f.hasKeyspace(n3) {
		want = wire.UnknownRequest
	}
	if _, err := f.connect(n1).Count(ctx); err != want {
		t.Errorf("COUNT in a cluster of two versions: %v, want %v", err, want)
	}
	l.step("n3 loses its disk, and joins as before", func() {
		testutil.OK(t, n3.Stop())
		testutil.OK(t, os.RemoveAll(n3.Dir))
		f.startWith(before, n3)
	})
	l.step("n3 is upgraded", func() { f.restartWith(after, n3) })
	l.step("the level rises", f.waitForNewestLevel)
	l.step("each leads", l.rotateLeadership)
	l.finish()
	for _, do := range then {
		do(f)
	}
	f.newerBackup = filepath.Join(dir, "later.backup")
	recorder{t: t, bin: after}.admin(dir, "-connect", "UNIX:"+filepath.Join(n1.Dir, "admin.sock"), "backup", f.newerBackup)
	for _, s := range f.servers {
		testutil.OK(t, s.Stop())
	}
	return f
}

// refused makes sure that the programs in bin, which are earlier than the files of a fleet, say so with exit status 3
// and change nothing.
func checkDowngradeRefused(t *testing.T, bin string, f *upgradeCluster) {
	t.Helper()
	n1 := f.servers[0]
	serve, opened := append([]string{"dc_server"}, n1.Command[1:]...), ""
	try := func(what string, command ...string) {
		t.Helper()
		before := filesOf(t, n1.Dir, opened)
		cmd := exec.Command(filepath.Join(bin, command[0]), command[1:]...)
		out, _ := cmd.CombinedOutput()
		if status := cmd.ProcessState.ExitCode(); status != 3 || strings.Contains(string(out), "empty") ||
			!strings.Contains(string(out), "written by a later version; start that one") ||
			strings.Contains(string(out), "damaged") {
			t.Errorf("%s, %s: exit status %d:\n%s", what, command[0], cmd.ProcessState.ExitCode(), out)
		}
		lines := strings.Split(strings.TrimSpace(string(out)), "\n")
		t.Logf("%s: %s", what, lines[len(lines)-1])
		if after := filesOf(t, n1.Dir, opened); after != before {
			t.Errorf("%s changed files:\n%s\nbefore:\n%s", what, after, before)
		}
	}
	try("start", serve...)
	try("-check", append(serve, "-check")...)
	other := map[bool]string{true: "wal", false: "bolt"}[exists(filepath.Join(n1.Dir, "raft.db"))]
	try("convert-log", "dc_admin", "convert-log", "-data", n1.Dir, "-to", other)
	try("recover", "dc_admin", "recover", "-data", n1.Dir)
	try("backup -verify", "dc_admin", "backup", "-verify", f.newerBackup)

	// Each file refuses by itself, should node.json not say it yet. Opening a log of kind bolt writes pages in it, and
	// no entries.
	opened = "raft.db"
	path := filepath.Join(n1.Dir, "node.json")
	b, err := os.ReadFile(path)
	testutil.OK(t, err)
	b = regexp.MustCompile(`"format": \d+`).ReplaceAll(b, []byte(`"format": 2`))
	testutil.OK(t, os.WriteFile(path, b, 0o600))
	try("state file", serve...)
	try("recover by the state file", "dc_admin", "recover", "-data", n1.Dir)
	testutil.OK(t, os.Remove(filepath.Join(n1.Dir, "state.db")))
	try("log", serve...)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// filesOf lists the files of a directory with their sums, but for the lock, the socket and one more.
func filesOf(t *testing.T, dir, except string) string {
	t.Helper()
	var b strings.Builder
	testutil.OK(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() || d.Name() == "lock" || d.Name() == except {
			return err
		}
		content, err := os.ReadFile(path)
		fmt.Fprintf(&b, "%s %d %x\n", strings.TrimPrefix(path, dir), len(content), sha256.Sum256(content))
		return err
	}))
	return b.String()
}

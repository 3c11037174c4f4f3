//go:build linux && amd64

package syscallfault

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
)

// newDisk returns an armed disk that has the file "a" with the text "old".
func newDisk(t *testing.T, fault Fault) *Disk {
	if err := Supported(); err != nil {
		testutil.Missing(t, "%v", err)
	}
	root, err := filepath.EvalSymlinks(t.TempDir())
	testutil.OK(t, err)
	testutil.OK(t, os.WriteFile(filepath.Join(root, "a"), []byte("old"), 0o600))
	d := New(root, t.TempDir(), fault)
	t.Cleanup(func() { testutil.OK(t, d.Close()) })
	d.Arm()
	return d
}

// run runs the steps of script in a child process, and returns their results; see runScript.
func run(t *testing.T, d *Disk, script string) string {
	self, err := os.Executable()
	testutil.OK(t, err)
	p := procs.Process{Command: append([]string{self}, strings.Split(script, "; ")...),
		Env: []string{childDirectory + "=" + d.root}, Prepare: d.Attach}
	testutil.OK(t, p.Start())
	testutil.Returns(t, "the script", func() { _, _ = p.Wait(t.Context()) })
	return strings.TrimSpace(p.Log())
}

// contents lists the disk's files in the form NAME=TEXT. It leaves out zero bytes.
func contents(t *testing.T, d *Disk) string {
	entries, err := os.ReadDir(d.root)
	testutil.OK(t, err)
	var files []string
	for _, entry := range entries {
		text, err := os.ReadFile(filepath.Join(d.root, entry.Name()))
		testutil.OK(t, err)
		files = append(files, entry.Name()+"="+strings.ReplaceAll(string(text), "\x00", ""))
	}
	return strings.Join(files, " ")
}

func TestFaultsAndPowerCuts(t *testing.T) {
	for _, c := range []struct{ name, fault, script, results, cached, afterReboot string }{
		{"only the Nth call on the file fails", "write a 2 EIO once",
			"put a one; put b x; put a two; put a six; sync a", "ok ok EIO ok ok", "a=six b=x", "a=six b=x"},
		{"a write after the fault needs an fsync", "write a 1 EIO once",
			"put a one; put a two", "EIO ok", "a=two", "a=old"},
		{"a second fsync does not store the lost page", "fsync a 1 EIO once",
			"put a new; sync a; put-behind a more; sync a", "ok EIO ok ok", "a=newmore", "a=oldmore"},
		{"a lost page that is written again is stored", "fsync a 1 EIO once",
			"put a new; sync a; put a N; sync a", "ok EIO ok ok", "a=New", "a=New"},
		{"a lost page that is written again needs an fsync", "fsync a 1 EIO once",
			"put a new; sync a; put a N", "ok EIO ok", "a=New", "a=old"},
		{"a truncation drops a lost page", "fsync a 1 EIO once",
			"put a new; sync a; empty a; put-behind a more; sync a", "ok EIO ok ok ok", "a=more", "a=more"},
		{"a failed fsync of the directory loses new names", "fsync . 2 EIO once",
			"put b x; sync .; put c y; rename c a; remove b; sync .", "ok ok ok ok ok EIO", "a=y", "a=old b=x"},
		{"a failed open of the directory loses an exchange", "open . 2 EIO once",
			"put b x; sync .; exchange a b; sync .", "ok ok ok EIO", "a=x b=old", "a=old b=x"},
		{"a later fsync of the directory stores the names", "fsync . 1 EIO once",
			"rename a b; sync .; sync .", "ok EIO ok", "b=old", "b=old"},
		{"the removal of a missing file does not count", "unlink a 1 EIO once",
			"rename a b; remove a; rename b a; remove a", "ok ENOENT ok EIO", "a=old", "a=old"},
		{"a failed close releases the lock", "close a 1 EIO once", "lock a; lock a", "EIO ok", "a=old", "a=old"},
		{"a short write stores its first half", "write a 1 ENOSPC short",
			"put a ABCD; sync a; put b x", "ENOSPC ok ok", "a=ABd b=x", "a=ABd b="},
		{"a short pwrite stores its first half", "pwrite a 1 EIO short",
			"put-behind a ABCD; sync a", "EIO ok", "a=oldAB", "a=oldAB"},
		{"the power fails as the next fsync ends", "fsync a 1 ENOSPC cut",
			"put a new; sync a; put-behind a more; sync a; remove a", "ok ENOSPC ok", "a=newmore", "a=oldmore"},
	} {
		t.Run(c.name, func(t *testing.T) {
			fault, err := ParseFault(c.fault)
			testutil.OK(t, err)
			d := newDisk(t, fault)
			if got := run(t, d, c.script); got != c.results {
				t.Errorf("the results are %q, want %q", got, c.results)
			}
			if got := contents(t, d); got != c.cached {
				t.Errorf("before the reboot, the files are %q, want %q", got, c.cached)
			}
			testutil.OK(t, d.Reboot())
			if got := contents(t, d); got != c.afterReboot {
				t.Errorf("after the reboot, the files are %q, want %q", got, c.afterReboot)
			}
		})
	}
}

func TestLastingFault(t *testing.T) {
	testutil.Large(t)
	for errno, want := range map[string]string{"EIO": "ok EIO EIO EIO", "ENOSPC": "ok ENOSPC ENOSPC ok"} {
		fault, err := ParseFault("write a 2 " + errno + " lasting")
		testutil.OK(t, err)
		d := newDisk(t, fault)
		d.lasts = testutil.Timeout
		if got := run(t, d, "put a one; put a two; put b x; remove a"); got != want {
			t.Errorf("the results are %q, want %q", got, want)
		}
		d.Heal()
		if got := run(t, d, "put b x"); got != "ok" {
			t.Errorf("on the healed disk, the result is %q", got)
		}
	}
}

func TestCallsAreListed(t *testing.T) {
	d := newDisk(t, Fault{})
	d.ReportFree(1 << 20)
	const segment = "00000000000000000001-000000000000000a.wal"
	results := run(t, d, "put "+segment+" x; put ../other x; sync a; sync a; free .")
	if want := "ok ok ok ok 1048576"; results != want {
		t.Errorf("the results are %q, want %q", results, want)
	}
	want := []Point{{Create, "N.wal", 1}, {Write, "N.wal", 1}, {Close, "N.wal", 1}, {Open, "a", 1}, {Fsync, "a", 1},
		{Close, "a", 1}, {Open, "a", 2}, {Fsync, "a", 2}, {Close, "a", 2}, {Statfs, ".", 1}}
	if got := d.Calls(); !slices.Equal(got, want) || d.HasFailed() {
		t.Errorf("the calls are %v, want %v", got, want)
	}
}

package daemon

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"testing/synctest"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/internal/test/testutil"
)

// fakeJournal creates a file, and names it as systemd names the connection to its journal. It returns the file and a
// function that reads it.
func fakeJournal(t *testing.T) (*os.File, func() string) {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "journal"))
	testutil.OK(t, err)
	t.Cleanup(func() { f.Close() })
	info, err := f.Stat()
	testutil.OK(t, err)
	st := info.Sys().(*syscall.Stat_t)
	t.Setenv("JOURNAL_STREAM", fmt.Sprintf("%d:%d", st.Dev, st.Ino))
	return f, func() string {
		text, err := os.ReadFile(f.Name())
		testutil.OK(t, err)
		return string(text)
	}
}

// useAsStderr makes f the process's standard error until the test ends. The test must not be parallel.
func useAsStderr(t *testing.T, f *os.File) {
	t.Helper()
	original, err := unix.Dup(unix.Stderr)
	testutil.OK(t, err)
	variable := os.Stderr // With "go test -json", this is standard output.
	os.Stderr = f
	t.Cleanup(func() {
		os.Stderr = variable
		testutil.OK(t, unix.Dup2(original, unix.Stderr))
		unix.Close(original)
	})
	testutil.OK(t, unix.Dup2(int(f.Fd()), unix.Stderr))
}

// TestJournalPriorities checks that log messages have priorities in the journal, in both formats, and nowhere else.
func TestJournalPriorities(t *testing.T) {
	for format, start := range map[string]string{"text": "time=", "json": `\{"time":`} {
		for name, want := range map[string]string{
			"journal":    fmt.Sprintf(`^<7>%s.*\n<6>%[1]s.*\n<4>%[1]s.*\n<3>%[1]s.*n1.*\n$`, start),
			"redirected": `^(` + start + `.*\n){4}$`,
		} {
			t.Run(format+"/"+name, func(t *testing.T) {
				testutil.SerialBubble(t, func(t *testing.T) {
					stderr, read := fakeJournal(t)
					if name == "redirected" {
						fakeJournal(t) // JOURNAL_STREAM now names another file.
					}
					useAsStderr(t, stderr)
					set, opts := flagsForTest()
					_, err := set.Parse([]string{"-log-level", "debug", "-log-format", format}, nil)
					testutil.OK(t, err)
					out, err := opts.openLog("testd", os.Stderr, nil)
					testutil.OK(t, err)
					log := out.logger().With("node", "n1")
					log.Debug("a")
					log.Info("b")
					log.Warn("c", "forged", "\n<0>d")
					log.Error("e")
					synctest.Wait()
					if !regexp.MustCompile(want).MatchString(read()) {
						t.Errorf("standard error:\n%s", read())
					}
				})
			})
		}
	}
}

// TestFatalErrorHasPriority checks that every line with which a daemon exits is an error in the journal.
func TestFatalErrorHasPriority(t *testing.T) {
	testutil.Large(t)
	journal, read := fakeJournal(t)
	cmd := testd(t, t.TempDir(), "-nonsense")
	cmd.Stderr = journal
	if err := cmd.Run(); err == nil {
		t.Fatal("the daemon accepted an unknown flag")
	}
	if !regexp.MustCompile(`^<3>testd: .*\n(<3>.*\n)*$`).MatchString(read()) {
		t.Errorf("journal:\n%s", read())
	}
}

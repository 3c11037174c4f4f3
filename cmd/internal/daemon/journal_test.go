package daemon

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"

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

// TestJournalPriorities checks that log messages have priorities in the journal, in both formats, and nowhere else.
func TestJournalPriorities(t *testing.T) {
	for format, start := range map[string]string{"text": "time=", "json": `\{"time":`} {
		redirected, readRedirected := fakeJournal(t)
		journal, readJournal := fakeJournal(t) // JOURNAL_STREAM now names this file only.
		set, opts := flagsForTest()
		_, err := set.Parse([]string{"-log-level", "debug", "-log-format", format}, nil)
		testutil.OK(t, err)
		for _, stderr := range []*os.File{journal, redirected} {
			out, err := opts.openLog("testd", stderr, nil)
			testutil.OK(t, err)
			log := out.logger().With("node", "n1")
			log.Debug("a")
			log.Info("b")
			log.Warn("c", "forged", "\n<0>d")
			log.Error("e")
		}
		prefixed := regexp.MustCompile(fmt.Sprintf(`^<7>%s.*\n<6>%[1]s.*\n<4>%[1]s.*\n<3>%[1]s.*n1.*\n$`, start))
		plain := regexp.MustCompile(`^(` + start + `.*\n){4}$`)
		testutil.Until(t, func() error {
			if !prefixed.MatchString(readJournal()) || !plain.MatchString(readRedirected()) {
				return fmt.Errorf("journal:\n%sredirected:\n%s", readJournal(), readRedirected())
			}
			return nil
		})
	}
}

// TestFatalErrorHasPriority checks that every line with which a daemon exits is an error in the journal.
func TestFatalErrorHasPriority(t *testing.T) {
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

package daemon

import (
	"bytes"
	"fmt"
	"io"
	"log/syslog"
	"os"
	"syscall"
)

// isJournal reports whether w is connected to systemd's journal. systemd puts the device and inode of that connection
// into JOURNAL_STREAM (see systemd.exec(5)). The variable alone proves nothing, because a process whose output is
// redirected inherits it too.
func isJournal(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	if err != nil {
		return false
	}
	st, ok := info.Sys().(*syscall.Stat_t)
	return ok && os.Getenv("JOURNAL_STREAM") == fmt.Sprintf("%d:%d", st.Dev, st.Ino)
}

// A journalWriter starts each line with a priority such as <4>, which the journal removes and records (see
// sd-daemon(3)). Each call of Write must pass complete lines.
type journalWriter struct {
	w        io.Writer
	priority syslog.Priority
}

func (j journalWriter) Write(text []byte) (int, error) {
	var prefixed []byte
	for line := range bytes.Lines(text) {
		prefixed = fmt.Appendf(prefixed, "<%d>%s", j.priority, line)
	}
	if _, err := j.w.Write(prefixed); err != nil {
		return 0, err
	}
	return len(text), nil
}

// withPriority returns a writer that gives its lines a priority if w is the journal. Otherwise it returns w.
func withPriority(w io.Writer, priority syslog.Priority) io.Writer {
	if isJournal(w) {
		return journalWriter{w, priority}
	}
	return w
}

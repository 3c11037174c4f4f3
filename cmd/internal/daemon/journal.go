package daemon

import (
	"bytes"
	"fmt"
	"io"
	"log/syslog"
	"os"

	"github.com/coreos/go-systemd/v22/journal"
)

// isJournal reports whether w is standard error, and systemd has connected that to its journal.
func isJournal(w io.Writer) bool {
	isConnected, _ := journal.StderrIsJournalStream() // After an error, plain lines are the safe choice.
	return isConnected && w == io.Writer(os.Stderr)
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

package replica

import (
	"bytes"
	"log/slog"
	"strings"
	"syscall"
	"testing"
)

// TestFlushErrorLogMessages checks the messages that a node logs when writes to the state file fail and when they
// succeed again.
func TestFlushErrorLogMessages(t *testing.T) {
	var said bytes.Buffer
	n := diskWatch{&Replica{logger: slog.New(slog.NewTextHandler(&said, nil))}}
	for _, err := range []error{syscall.ENOSPC, syscall.EROFS, nil} {
		n.logFlushError(err)
	}
	for _, want := range []string{
		`msg="the disk is full: cannot write the state file; changes stay in the Raft log; will retry" ` +
			`error="no space left on device"`,
		`msg="state file write failed; changes stay in the Raft log; will retry" ` +
			`error="read-only file system"`,
		`msg="state file writes succeed again"`,
	} {
		if !strings.Contains(said.String(), want) {
			t.Errorf("log output does not contain %s:\n%s", want, &said)
		}
	}
}

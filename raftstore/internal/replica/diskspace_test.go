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
		`msg="the disk is full: what changes is in the log, and goes to the state file when there is room" ` +
			`error="no space left on device"`,
		`msg="the disk takes nothing: what changes is in the log, and goes to the state file when it can" ` +
			`error="read-only file system"`,
		`msg="the state file is written again"`,
	} {
		if !strings.Contains(said.String(), want) {
			t.Errorf("the log does not say %s:\n%s", want, &said)
		}
	}
}

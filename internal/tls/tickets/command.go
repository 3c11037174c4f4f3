package tickets

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"
	"unicode"
)

// commandTimeout limits how long one reload command may run.
const commandTimeout = 30 * time.Second

// runCommand runs command with /bin/sh. If the command fails, it also returns the last line of its standard error.
// That line can repeat the command, which may contain a password. The error contains neither.
func runCommand(ctx context.Context, command string) (lastLine string, err error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", command)
	stderr := &tailBuffer{limit: 4096}
	cmd.Stderr = stderr
	cmd.WaitDelay = time.Second // do not wait for background processes that keep standard error open
	setProcessGroup(cmd)
	err = cmd.Run()
	switch {
	case err == nil, errors.Is(err, exec.ErrWaitDelay):
		return "", nil
	case ctx.Err() == context.DeadlineExceeded:
		err = fmt.Errorf("timed out after %v", commandTimeout)
	}
	return stderr.lastLine(), err
}

// A tailBuffer is an io.Writer that keeps only the last limit bytes written to it.
type tailBuffer struct {
	buf   bytes.Buffer
	limit int
}

func (t *tailBuffer) Write(b []byte) (int, error) {
	t.buf.Write(b)
	if over := t.buf.Len() - t.limit; over > 0 {
		t.buf.Next(over)
	}
	return len(b), nil
}

// lastLine returns the last line written, truncated to 200 characters. Unprintable characters are replaced, so that
// they cannot control a terminal.
func (t *tailBuffer) lastLine() string {
	text := strings.TrimSpace(t.buf.String())
	line := []rune(text[strings.LastIndexByte(text, '\n')+1:])
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return unicode.ReplacementChar
	}, string(line[:min(len(line), 200)]))
}

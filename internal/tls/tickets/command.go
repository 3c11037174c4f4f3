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

// commandTimeout bounds one run of a command.
const commandTimeout = 30 * time.Second

// runCommand runs a command in a shell. The error has the last line that it wrote on standard error.
func runCommand(ctx context.Context, command string) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", command)
	stderr := &tailBuffer{limit: 4096}
	cmd.Stderr = stderr
	cmd.WaitDelay = time.Second // for what it has left behind, which may hold standard error
	setProcessGroup(cmd)
	err := cmd.Run()
	switch {
	case err == nil, errors.Is(err, exec.ErrWaitDelay):
		return nil
	case ctx.Err() == context.DeadlineExceeded:
		return fmt.Errorf("it did not end within %v", commandTimeout)
	}
	if line := stderr.lastLine(); line != "" {
		return fmt.Errorf("%w: %s", err, line)
	}
	return err
}

// A tail keeps the end of what is written to it.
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

// last is the last line, shortened, without what could control a terminal.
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

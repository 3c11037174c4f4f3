package interop

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// roundTimeout guards against a script that waits forever for a lost message or reply.
const roundTimeout = 2 * testutil.Timeout

// A dialog writes one line to a running script, and returns the next line that the script prints. It fails if the
// script exits or does not respond within roundTimeout.
type dialog func(request string) (response string, err error)

// startDialog starts the framework's script with the given arguments. The script and its child processes are killed
// when the test ends.
func (w *framework) startDialog(t *testing.T, args ...string) dialog {
	ctx, kill := context.WithCancel(t.Context())
	cmd := w.cmd(ctx, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	var stderr strings.Builder
	cmd.Stderr = &stderr
	stdin, errIn := cmd.StdinPipe()
	stdout, errOut := cmd.StdoutPipe()
	started := errors.Join(errIn, errOut, cmd.Start())
	stop := sync.OnceValue(func() error {
		kill()
		return cmd.Wait()
	})
	t.Cleanup(func() { _ = stop() }) // The exit status only says that the script was killed.
	lines := bufio.NewScanner(stdout)
	return func(request string) (string, error) {
		if started != nil {
			return "", started
		}
		defer time.AfterFunc(roundTimeout, kill).Stop()
		if _, err := io.WriteString(stdin, request+"\n"); err == nil && lines.Scan() {
			return lines.Text(), nil
		}
		status := stop()
		return "", fmt.Errorf("the script failed or timed out (%v):\n%s", status, stderr.String())
	}
}

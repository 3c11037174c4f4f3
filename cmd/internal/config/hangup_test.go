package config

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"testing"

	"github.com/distcache/distcache/internal/test/realclock"
	"github.com/distcache/distcache/internal/test/testutil"
)

// hangUpTwice is a tool whose terminal closes. It prints what became of the signal.
func hangUpTwice(ctx context.Context, _ []string, stdout, _ io.Writer) error {
	if signal.Ignored(syscall.SIGHUP) {
		fmt.Fprint(stdout, "ignored")
		return nil
	}
	for range 2 {
		if err := exec.Command("sh", "-c", "kill -HUP $PPID").Run(); err != nil {
			return err
		}
		<-ctx.Done()
	}
	fmt.Fprint(stdout, "cleaned up")
	return nil
}

func TestHangup(t *testing.T) {
	realclock.Check(t)
	if os.Getenv("DISTCACHE_TEST_HANGUP") != "" {
		os.Exit(Main("tool", hangUpTwice))
	}
	// A child does not inherit an ignored SIGHUP while this process catches the signal.
	_, stop := signal.NotifyContext(t.Context(), syscall.SIGHUP)
	defer stop()
	self, err := os.Executable()
	testutil.OK(t, err)
	for launcher, want := range map[string]string{"env": "cleaned up", "nohup": "ignored"} {
		cmd := exec.Command(launcher, self, "-test.run=^TestHangup$")
		cmd.Env = append(os.Environ(), "DISTCACHE_TEST_HANGUP=1")
		got, err := cmd.Output()
		if string(got) != want {
			t.Errorf("%s: got %q, %v; want %q", launcher, got, err, want)
		}
	}
}

package ratelog

import (
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		log := New(slog.New(slog.NewTextHandler(&out, nil)))
		for range 100 {
			log.Warn("flood")
		}
		if n := strings.Count(out.String(), "flood"); n != 10 {
			t.Errorf("got %d lines for 100 identical warnings, want 10", n)
		}
		synctest.Sleep(time.Second)
		log.Warn("later")
		if !strings.HasSuffix(out.String(), "msg=later suppressed=90\n") {
			t.Errorf("the log ends with %q", out.String()[max(0, out.Len()-60):])
		}
		n := out.Len()
		if log.Close("rest"); out.Len() != n {
			t.Error("Close logged a line although nothing was suppressed")
		}
	})
}

// TestFloodDoesNotSuppressOtherMessages checks that a flood of one message does not keep a different message out of the
// log.
func TestFloodDoesNotSuppressOtherMessages(t *testing.T) {
	var out strings.Builder
	log := New(slog.New(slog.NewTextHandler(&out, nil)))
	for range 100 {
		log.Warn("flood")
	}
	log.Warn("an attack")
	if !strings.Contains(out.String(), "an attack") {
		t.Errorf("the log has only %q", out.String())
	}
	for i := range 100 * maxLimiters {
		log.Warn(strconv.Itoa(i))
	}
	if n := strings.Count(out.String(), "\n"); n > 10*(maxLimiters+1) {
		t.Errorf("got %d lines, want at most %d", n, 10*(maxLimiters+1))
	}
}

// TestSameCaller checks that WarnOf logs each combination of caller and message once per callerInterval, and that many
// distinct callers cannot flood the log.
func TestSameCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		log := New(slog.New(slog.NewTextHandler(&out, nil)))
		lines := func(want int) {
			t.Helper()
			if n := strings.Count(out.String(), "\n"); n != want {
				t.Errorf("%d lines, want %d", n, want)
			}
			out.Reset()
		}
		ask := func() {
			for range 100 {
				log.WarnOf("a", "refused")
				log.WarnOf("b", "refused")
				log.WarnOf("b", "refused for another reason")
				time.Sleep(time.Second)
			}
		}
		ask()
		lines(3)
		synctest.Sleep(callerInterval)
		ask()
		lines(3)
		for i := range 100 * maxLimiters {
			log.WarnOf(strconv.Itoa(i), "refused")
		}
		lines(maxLimiters - 3 + 1)
	})
}

package resp_test

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/testkit/fronttest"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/wire/resp"
)

// TestRefusals checks that errors that Redis would not give have their own error codes, also inside scripts and
// transactions. It also checks that they are counted, and logged at a limited rate without keys or values.
func TestRefusals(t *testing.T) {
	var log testutil.Buffer
	s, addr := start(t, resp.Config{MaxValue: 100, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	p := fronttest.Dial(t, addr)
	want := make(map[string]uint64)
	expect := func(code string) {
		t.Helper()
		if line := p.Line(); !strings.HasPrefix(line, "-"+code+" ") {
			t.Errorf("got %q, want the error code %s", line, code)
		}
		want[code]++
	}
	for range 20 {
		for _, c := range [][]string{
			{"LIMIT", "SET", "secret", strings.Repeat("secret", 20)},
			{"LIMIT", "INCR", strings.Repeat("secret", 1000)},
			{"LIMIT", "SETRANGE", "secret", "100", "secret"},
			{"LIMIT", "EVAL", "redis.call('setrange', 'secret', 100, 'secret')", "0"},
			{"LIMIT", "EVAL", "return {err='LIMIT secret'}", "0"},
			{"FORBIDDEN", "FLUSHDB"},
			{"FORBIDDEN", "CONFIG", "SET", "maxmemory", "1"},
			{"UNSUPPORTED", "GEOPOS", "secret", "secret"},
			{"UNSUPPORTED", "CLIENT", "PAUSE", "1"},
			{"UNSUPPORTED", "EVAL", "redis.call('geopos', 'secret', 'secret')", "0"},
			{"ERR", "SETRANGE", "secret", "536870912", "secret"},
			{"ERR", "SECRET"},
			{"ERR", "CLIENT", "PUBLISH"},
		} {
			p.Send(command(c[1:]...))
			expect(c[0])
		}
	}
	p.Send("MULTI\r\nSETRANGE secret 100 secret\r\nEXEC\r\n")
	p.Want("+OK\r\n+QUEUED\r\n*1\r\n")
	expect("LIMIT")

	stats := s.Stats()
	stats.EachRefusal(func(code string, n uint64) {
		if n != want[code] {
			t.Errorf("counted %d refusals with the code %s, want %d", n, code, want[code])
		}
		delete(want, code)
	})
	if len(want) != 1 || want["ERR"] == 0 {
		t.Errorf("the uncounted error codes are %v, want only ERR", want)
	}
	logged := log.String()
	if strings.Count(logged, "code=FORBIDDEN command=flushdb") != 1 || strings.Contains(logged, "secret") {
		t.Errorf("want one log message about FLUSHDB, and no keys or values; got:\n%s", logged)
	}
}

func TestLogNamesUnsupportedCommands(t *testing.T) {
	var log testutil.Buffer
	_, addr := start(t, resp.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	dialPush(t, addr, "GeoRadiusByMember_RO secret", "CLIENT PAUSE 1", "secret", "CLIENT secret", "client|unpause",
		"EVAL redis.call('geopos','secret') 0", "EVAL redis.pcall('geodist','secret') 0", "MULTI", "SWAPDB 0 1")
	logged := log.String()
	names := []string{"georadiusbymember_ro", "client|pause", "geopos", "geodist", "swapdb"}
	for _, name := range names {
		if !strings.Contains(logged, "code=UNSUPPORTED command="+name+" ") {
			t.Errorf("the log does not name %s", name)
		}
	}
	if strings.Count(logged, "command=") != len(names) || strings.Contains(logged, "secret") {
		t.Errorf("the log has other commands, or arguments:\n%s", logged)
	}
}

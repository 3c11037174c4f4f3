package interop

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/monitoring/symptom"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
)

// TestTools runs the command-line tools of memcached and Redis against dc_server, directly and through dc_client. It
// uses its own node, because the tools flush all data. Timeouts are long, because only correctness is tested.
func TestTools(t *testing.T) {
	needs(t)
	t.Parallel()
	slow := []string{"-timeout", "60s"}
	f := newTestCluster(t, 1, 1, slow...)
	f.expectWarnings(symptom.KindRefusedRequests) // The conversations send oversized values on purpose.
	node, at := f.nodes[0], freeEndpoints(t)
	testutil.OK(t, node.Stop())
	node.Flags(append(at.flags(), slow...)...)
	f.ensureRunning(t)
	for name, at := range map[string]endpoints{"dc_server": at, "dc_client": f.places[0]} {
		t.Run(name, func(t *testing.T) {
			t.Run("memccapable", func(t *testing.T) { memccapable(t, at) })
			t.Run("libmemcached", func(t *testing.T) { libmemcached(t, at) })
			t.Run("redis-benchmark", func(t *testing.T) { redisBenchmark(t, at) })
			t.Run("conversations", func(t *testing.T) { conversations(t, at, name == "dc_client") })
		})
	}
}

// output runs a command and returns its combined output. It fails the test if the command fails.
func output(t *testing.T, command ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), command[0], command[1:]...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", strings.Join(command, " "), err, out)
	}
	return string(out)
}

// memccapable runs libmemcached's conformance suite for the text and binary protocols, and checks that all 54 cases
// pass.
func memccapable(t *testing.T, at endpoints) {
	needs(t, "memccapable")
	out := output(t, "memccapable", "-h", "127.0.0.1", "-p", port(at.memcached))
	if passed := strings.Count(out, "[pass]"); passed != 54 {
		t.Errorf("%d of 54 tests passed:\n%s", passed, out)
	}
}

// libmemcached uses libmemcached's command-line tools to store and read back a file, and to generate some load.
func libmemcached(t *testing.T, at endpoints) {
	needs(t, "memccapable")
	servers := "--servers=" + at.memcached
	file := filepath.Join(t.TempDir(), "file")
	text := strings.Repeat("some text\n", 5000)
	testutil.OK(t, os.WriteFile(file, []byte(text), 0o600))
	for _, protocol := range []string{"", "--binary"} {
		with := func(tool string, args ...string) []string {
			args = append([]string{tool, servers}, args...)
			if protocol != "" {
				args = append(args, protocol)
			}
			return args
		}
		output(t, with("memccp", file)...)
		if got := output(t, with("memccat", "file")...); strings.TrimSpace(got) != strings.TrimSpace(text) {
			t.Errorf("memccat %s: got %d bytes, want %d", protocol, len(got), len(text))
		}
		output(t, with("memcexist", "file")...)
		output(t, with("memctouch", "--expire=100", "file")...)
		output(t, with("memcrm", "file")...)
		if out, err := exec.Command("memcexist", with("", "file")[1:]...).CombinedOutput(); err == nil {
			t.Errorf("memcexist found a removed key: %s", out)
		}
		for _, test := range []string{"set", "get", "mget"} {
			out := output(t, with("memcslap", "--test="+test, "--concurrency=4", "--execute-number=50",
				"--initial-load=100")...)
			if !strings.Contains(out, "seconds to") && !strings.Contains(out, "Time") {
				t.Errorf("memcslap %s %s: unexpected output:\n%s", protocol, test, out)
			}
		}
	}
}

func redisBenchmark(t *testing.T, at endpoints) {
	needs(t, "redis-benchmark")
	out := output(t, "redis-benchmark", "-p", port(at.redis), "-t", "ping,set,get,incr,mset", "-n", "1000", "-r",
		"100000", "--csv")
	for _, want := range []string{"PING_INLINE", "PING_MBULK", "SET", "GET", "INCR", "MSET (10 keys)"} {
		if !strings.Contains(out, "\n\""+want+"\",") {
			t.Errorf("no %s in:\n%s", want, out)
		}
	}
	if strings.Contains(out, "rror") {
		t.Errorf("redis-benchmark reported errors:\n%s", out)
	}
}

// conversations sends scripted command sequences to distcache and to real memcached and Redis servers, and compares the
// replies byte for byte. A difference fails the test unless docs/reference/differences.md explains it.
func conversations(t *testing.T, at endpoints, client bool) {
	docs, err := os.ReadFile(testutil.SourcePath("docs/reference/differences.md"))
	testutil.OK(t, err)
	// original starts a real memcached or Redis server. If that server is not installed, the test falls back to the
	// replies saved in testdata.
	original := func(t *testing.T, program string, flags ...string) string {
		return fronttest.Start(t, program, func(port string) []string { return append(flags, port) })
	}
	t.Run("memcached", func(t *testing.T) {
		theirs := original(t, "memcached", "-u", "nobody", "-l", "127.0.0.1", "-U", "0", "-t", "1", "-p")
		for name, codec := range map[string]fronttest.Codec{"text": fronttest.Text{}, "meta": fronttest.Text{},
			"binary": fronttest.Binary{}} {
			var partner fronttest.Partner
			if theirs != "" {
				partner = fronttest.Memcached(theirs, codec, false)
			}
			fronttest.Compare(t, testutil.SourcePath(fmt.Sprintf("wire/memcache/testdata/%s.txt", name)),
				string(docs), partner,
				fronttest.Memcached(at.memcached, codec, false))
		}
	})
	t.Run("redis", func(t *testing.T) {
		var theirs fronttest.Partner
		if real := original(t, "redis-server", "--bind", "127.0.0.1", "--save", "", "--port"); real != "" {
			theirs = fronttest.Redis(real, "", false)
		}
		ours := fronttest.Redis(at.redis, "", false)
		fronttest.Compare(t, testutil.SourcePath("wire/resp/testdata/commands.txt"), string(docs), theirs,
			func(t *testing.T, c *fronttest.Conversation) string {
				answer := ours(t, c)
				// dc_client does not know how many keys its servers hold, so it answers DBSIZE with an error.
				// Substitute the expected numbers for those errors.
				if client && c.Name == "DBSIZE" {
					return strings.NewReplacer(unknown+"\n+OK\n"+unknown, ":0\n+OK\n:1").Replace(answer)
				}
				return answer
			})
	})
}

const unknown = "-ERR the number of keys is not known here"

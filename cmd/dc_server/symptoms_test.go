package main

import (
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/base/ratelog"
	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/internal/monitoring/symptom"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// startObserved starts an in-memory server with an admin socket.
func startObserved(t *testing.T, args ...string) *process {
	t.Helper()
	socket := filepath.Join(testutil.ShortDir(t), "admin")
	return start(t, append(args, "-memory", "-admin", "UNIX:"+socket, "-timeout", longTimeout)...)
}

// warnings returns the lines that "dc_admin check" would print. None of them may change its exit status.
func (p *process) warnings() (text string) {
	p.t.Helper()
	client := dialAdmin(p.t, p.admins[0])
	defer client.Close()
	status, err := client.Status(p.t.Context())
	testutil.OK(p.t, err)
	for _, problem := range admin.Problems(status, nil) {
		if admin.FailsCheck(problem) {
			p.t.Errorf("the check fails because of %+v", problem)
		}
		text += problem.Text + "\n"
	}
	return text
}

func (p *process) awaitWarning(part string) {
	p.t.Helper()
	testutil.Until(p.t, func() error {
		if got := p.warnings(); !strings.Contains(got, part) {
			return fmt.Errorf("the warnings are %q, want %q", got, part)
		}
		return nil
	})
}

// sendRepeatedly sends a request n times to the Redis or memcached listener, and waits for the replies.
func (p *process) sendRepeatedly(protocol, request string, n int) {
	p.t.Helper()
	c := testutil.Dial(p.t, "tcp", p.Logged["listening for clients of "+protocol][0])
	defer c.Close()
	_, err := io.WriteString(c, strings.Repeat(request+"\r\n", n)+"quit\r\n")
	testutil.OK(p.t, err)
	_, err = io.Copy(io.Discard, c)
	testutil.OK(p.t, err)
}

func TestProbesAndTypingErrorsCauseNoWarning(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		p := startObserved(t, "-redis", "IP:127.0.0.1:0")
		for _, request := range []string{"GTE a", "SET a", "CONFIG SET appendonly maybe", "LATENCY HISTOGRAM",
			"HELLO 4", "CLIENT MAINT_NOTIFICATIONS ON", "DEBUG SLEEP 0", "CLUSTER INFO", "EVALSHA 0 0"} {
			p.sendRepeatedly("Redis", request, 20)
		}
		p.sendRepeatedly("Redis", "FLUSHDB", 2)
		if got := p.warnings(); got != "" {
			t.Error(got)
		}
	})
}

func TestRefusedCommandsCauseWarnings(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		p := startObserved(t, "-redis", "IP:127.0.0.1:0", "-memcached", "IP:127.0.0.1:0", "-max-value", "1024")
		large := strings.Repeat("x", 2000)
		cases := []struct{ protocol, request, want string }{
			{"Redis", "SELECT 3\r\nFLUSHDB", "dc_admin limit 3 -allow-flush (if dc_server runs with -memory, start it"},
			{"Redis", "SELECT 4\r\nMULTI\r\nFLUSHDB\r\nEXEC", "dc_admin limit 4 -allow-flush"},
			{"Redis", `EVAL "return redis.call('flushall')" 0`, "FLUSHALL was refused"},
			{"Redis", "GEOADD secret 1 2 secret",
				"GEOADD was refused in the last ten minutes (one client is 127.0.0.1)"},
			{"Redis", "SET secret " + large, "the -LIMIT error"},
			{"Redis", "AUTH secret secret", "the password is wrong"},
			{"memcached", "flush_all", "dc_admin limit 0 -allow-flush"},
			{"memcached", "set secret 0 0 2000\r\n" + large, "larger than 1 MiB or -max-value"},
		}
		for _, c := range cases {
			p.sendRepeatedly(c.protocol, c.request, 5)
		}
		for _, c := range cases {
			p.awaitWarning(c.want)
		}
		if got := p.warnings(); strings.Contains(got, "secret") || strings.Count(got, "\n") != len(cases) {
			t.Error(got)
		}
	})
}

func TestIgnoredRefusalOfSelectCausesWarning(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		p := startObserved(t, "-redis", "IP:127.0.0.1:0")
		send := func(commands string) { p.sendRepeatedly("Redis", strings.ReplaceAll(commands, "; ", "\r\n"), 1) }
		for _, harmless := range []string{
			"SELECT 63; DBSIZE; SELECT 64; DBSIZE; INFO keyspace; PING",
			"SELECT 64; SELECT 0; GET a",
			"SELECT 64; RESET; GET a",
			"SELECT 64; MULTI; SELECT 1; EXEC; GET a",
			"SELECT 64; PUBLISH news hello",
			`EVAL "redis.pcall('select', 64)" 0; GET a`,
		} {
			send(harmless)
			if got := p.warnings(); got != "" {
				t.Fatalf("after %s: %s", harmless, got)
			}
		}
		for db, commands := range []string{
			"SELECT 70; GET a",
			"SELECT 1; SELECT 300; MULTI; SET a b; EXEC",
			"MULTI; SELECT 2; SELECT 70; EXEC; GET a",
			`SELECT 3; SELECT -1; EVAL "return redis.call('get', 'a')" 0`,
		} {
			send(commands)
			p.awaitWarning(fmt.Sprintf("refused SELECT and used database %d", db))
		}
	})
}

// A statusNode is a node with a fixed status.
type statusNode struct {
	admin.Node
	status raftstore.Status
}

func (n *statusNode) Status() raftstore.Status { return n.status }

func TestNodeRemembersFailuresOnlyAfterStartup(t *testing.T) {
	node := &statusNode{}
	p := &statsPublisher{back: &backend{node: node}, symptoms: symptom.NewTracker()}
	for i, step := range []struct {
		status        raftstore.Status
		samples, want int
	}{
		{raftstore.Status{Role: raftstore.RoleCandidate}, 60, 0},
		{raftstore.Status{Leader: "n2", Reason: "catching up"}, 60, 0},
		{raftstore.Status{Leader: "n2"}, startupSamples, 0},
		{raftstore.Status{Role: raftstore.RoleCandidate}, 1, 1},
	} {
		node.status = step.status
		for range step.samples {
			p.recordFailures(&loadstats.Recent{Requests: loadstats.Requests{Rate: 10, Failed: 10}})
		}
		if got := p.symptoms.List(); len(got) != step.want {
			t.Fatalf("after step %d, the symptoms are %q", i, got)
		}
	}
}

func TestOnlyLastingOverloadIsNamed(t *testing.T) {
	var overloads uint64
	var log testutil.Buffer
	p := &statsPublisher{opts: &options{tls: new(config.TLS)}, symptoms: symptom.NewTracker(),
		log: ratelog.New(slog.New(slog.NewTextHandler(&log, nil)))}
	p.opts.memory = true
	p.back = openMemory(p.opts)
	defer p.back.close()
	p.back.overloads = func() uint64 { return overloads }
	for i, step := range []struct {
		counts []uint64 // the store's count at each sample
		want   int
	}{
		{[]uint64{0, 0, 0, 0, 0, 0}, 0},
		{[]uint64{100, 200, 200, 200, 200, 200}, 0}, // the backlog after a stall
		{[]uint64{0, 0, 0, 0, 0, 0}, 0},             // The node has joined another cluster.
		{[]uint64{1, 2, 3, 4, 5, 6}, 1},
	} {
		for _, overloads = range step.counts {
			p.setLoad(new(loadstats.Recent))
		}
		warnings := admin.Stats(p.back.node.Status().Recent).Warnings[symptom.KindOverload]
		if len(warnings) != step.want || strings.Count(log.String(), "the cluster is overloaded") != step.want {
			t.Fatalf("after step %d, the warnings are %q, and the log is %q", i, warnings, log.String())
		}
	}
}

func TestExpiringCAIsNamed(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		ca := filepath.Join(t.TempDir(), "ca")
		testutil.OK(t, tlsconf.InitCA(ca, "shop", time.Now().AddDate(-10, 0, 7)))
		renew(t, ca, tlsconf.Node, "n1")
		p := startObserved(t, "-listen", "TLS:127.0.0.1:0", "-certs", filepath.Join(ca, "n1"))
		client := dialAdmin(t, p.admins[0])
		defer client.Close()
		testutil.Until(t, func() error {
			status, err := client.Status(t.Context())
			problems := fmt.Sprint(admin.Problems(status, nil))
			if !strings.Contains(problems, `the CA "shop" expires at`) {
				return fmt.Errorf("got the problems %s and the error %v", problems, err)
			}
			return nil
		})
	})
}

func TestEvictedSessionsCauseWarning(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		p := startObserved(t, "-listen", "IP:127.0.0.1:0", "-sessions", "100")
		c := p.dial()
		for i := range 101 {
			if i == 100 && p.warnings() != "" {
				t.Error("a warning came before the first eviction")
			}
			wantResponse(t, c, wire.OpAdd, wire.AppendAdd(nil, fmt.Append(nil, i), []byte("data"), time.Hour), "\x00")
		}
		p.awaitWarning("TLS sessions were evicted")
	})
}

func TestEvictedKeysCauseWarningInMemory(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		p := startObserved(t, "-redis", "IP:127.0.0.1:0", "-sessions", "100")
		for i := range 101 {
			p.sendRepeatedly("Redis", fmt.Sprintf("SET %d value", i), 1)
		}
		p.awaitWarning("keys were evicted")
	})
}

func TestClientCertificatesCauseWarnings(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		ca, otherCA := filepath.Join(t.TempDir(), "ca"), filepath.Join(t.TempDir(), "ca")
		for _, dir := range []string{ca, otherCA} {
			testutil.OK(t, tlsconf.InitCA(dir, "test", time.Now().Add(-2*tlsconf.DefaultLife)))
		}
		renew(t, ca, tlsconf.Node, "n1")
		p := startObserved(t, "-listen", "TLS:127.0.0.1:0", "-certs", filepath.Join(ca, "n1"))
		connect := func(issuer, name string, left time.Duration) {
			request := tlsconf.Request{Role: tlsconf.Client, Name: name, Force: true}
			dir, err := tlsconf.NewCert(issuer, request, time.Now().Add(left-tlsconf.DefaultLife))
			testutil.OK(t, err)
			pair, err := tls.LoadX509KeyPair(tlsconf.Dir(dir).Cert, tlsconf.Dir(dir).Key)
			testutil.OK(t, err)
			config := clientTLS(t, ca, "n1").Config
			config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
				return &pair, nil
			}
			c := tls.Client(p.dial(), config)
			defer c.Close()
			if _, err := testutil.Exchange(c, wire.OpHave, []byte("id")); (err == nil) != (left > 0) {
				t.Fatalf("the request of %s returned %v", name, err)
			}
		}
		connect(otherCA, "stranger", -time.Hour)
		connect(ca, "web1", time.Hour)
		connect(ca, "web2", -time.Hour)
		p.awaitWarning("web1 at 127.0.0.1 expires at")
		p.awaitWarning("web2 at 127.0.0.1 expired at")
		connect(ca, "web1", tlsconf.DefaultLife)
		connect(ca, "web2", tlsconf.DefaultLife)
		if got := p.warnings(); got != "" {
			t.Error(got)
		}
	})
}

func TestCheckWarnsOfLowMemory(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		t.Setenv("GOGC", "") // With GOGC, there is no ballast.
		for sessions, wantWarning := range map[string]bool{"1000000": true, "73401": true, "73400": false, "0": false} {
			var stderr strings.Builder
			args := []string{"-check", "-memory", "-listen", "IP:127.0.0.1:0", "-memory-limit", "64MiB", "-sessions",
				sessions}
			testutil.OK(t, run(t.Context(), args, io.Discard, &stderr))
			if strings.Contains(stderr.String(), "memory limit is too low") != wantWarning {
				t.Errorf("with -sessions %s, the output is %q", sessions, &stderr)
			}
		}
		for _, inMemory := range []bool{false, true} {
			o := defaults()
			o.memory, o.Sessions = inMemory, 1_000_000
			if got := o.describeLowMemory(64<<20, 0); strings.Contains(got, "holds about 73400 keys") == inMemory {
				t.Errorf("with -memory=%t, the advice is %q", inMemory, got)
			}
		}
		unlimited := defaults()
		unlimited.Sessions = 0
		if unlimited.describeLowMemory(64<<20, 70_000) == "" {
			t.Error("a store without a limit nears the memory limit silently")
		}
	})
}

func TestCheckFindsFilesThatTheUserCannotOpen(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		testutil.NeedsLinux(t, "per-thread credentials")
		dir := testutil.ShortDir(t)
		args := []string{"-listen", "IP:127.0.0.1:0", "-data", dir, "-node", "n1"}
		testutil.OK(t, start(t, args...).Stop())
		args = append(args, "-check")
		if os.Geteuid() == 0 {
			args = append(args, "-user", "65534:65534")
			wantHint(t, startError(t, args...), "chown -R")
			testutil.OK(t, filepath.WalkDir(dir, func(path string, _ os.DirEntry, _ error) error {
				return os.Chown(path, 65534, 65534)
			}))
		}
		testutil.OK(t, startError(t, args...))
		files, _ := filepath.Glob(filepath.Join(dir, "*.db"))
		if len(files) != 2 {
			t.Fatalf("the databases are %q", files)
		}
		for _, file := range files {
			testutil.OK(t, os.Chmod(file, 0o400))
			wantFailure(t, startError(t, args...), 2, "cannot open "+file)
			testutil.OK(t, os.Chmod(file, 0o600))
		}
	})
}

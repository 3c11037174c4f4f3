package serve

import (
	"bytes"
	"context"
	"errors"
	"hash/maphash"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testutil"
)

// patience bounds a test's wait for what must happen; nothing is asserted on it.
const testTimeout = time.Minute

// maxLine is the longest line of the toy protocol.
const maxLine = 1 << 20

// lines is a toy protocol. Each request is a line, and so is its answer, in the order of the requests:
//
//	say TEXT    TEXT, at once
//	do KEY      what the test says, when the test says so
//	load KEY    the same, unless there is no room for the answer: then it begins again
//	hush KEY    the same, without an answer
//	wait KEY    as do, by a goroutine that waits, also if the server is inline
//	last KEY    as do, when all before has been answered
//	drain       "drained", when all before has been answered
//	quit        nothing; the connection ends
type lines struct {
	seed  maphash.Seed
	begun chan *job // the jobs that are carried out
}

func newLines() *lines { return &lines{maphash.MakeSeed(), make(chan *job, 1<<16)} }

// config is that of a server of this protocol.
func (l *lines) config() Config {
	return Config{Open: func(c *Conn) Session { return lineSession{l, c} }, MaxMessage: maxLine, Ordered: true}
}

type lineSession struct {
	*lines
	conn *Conn
}

var errCommand = errors.New("no such command")

func (s lineSession) Next(b []byte) (int, error) {
	line, _, whole := bytes.Cut(b, []byte("\n"))
	verb, rest, _ := bytes.Cut(line, []byte(" "))
	switch {
	case !bytes.Contains([]byte("say do load hush wait last drain quit"), verb):
		return 0, errCommand
	case !whole:
		return 0, nil
	}
	switch string(verb) {
	case "say":
		s.conn.Answer(text(rest))
	case "do", "load", "hush", "wait", "last":
		if string(verb) == "last" {
			s.conn.Drain()
		}
		j := &job{lines: s.lines, verb: string(verb), result: make(chan string, 1)}
		j.Waits = j.verb == "wait"
		j.key = j.Keep(rest)
		s.conn.Begin(j, maphash.Bytes(s.seed, rest))
	case "drain":
		s.conn.Drain()
		s.conn.Answer(text("drained"))
	case "quit":
		return 0, io.EOF
	}
	return len(line) + 1, nil
}

// text is an answer.
type text []byte

func (t text) AppendAnswer(dst []byte) []byte { return append(append(dst, t...), '\n') }

// A job is a request that is carried out when the test says so.
type job struct {
	Call
	*lines
	verb     string
	key      []byte
	response string
	result   chan string // for Do, unless it is inline
}

func (j *job) Do(ctx context.Context) {
	j.begun <- j
	if j.calledBack() {
		return
	}
	select {
	case answer := <-j.result:
		j.done(answer)
	case <-ctx.Done():
		j.done("too late")
	}
}

func (j *job) done(answer string) {
	if j.verb != "load" || j.HasRoom(len(answer)) {
		j.response = answer
		j.Finish()
	}
}

// calledBack tells whether the job ends by a call, not by Do.
func (j *job) calledBack() bool { return j.c.s.cfg.Inline && !j.Waits }

// end carries the job out.
func (j *job) complete(answer string) {
	if j.calledBack() {
		j.done(answer)
	} else {
		j.result <- answer
	}
}

func (j *job) AppendAnswer(dst []byte) []byte {
	if j.verb == "hush" {
		return dst
	}
	return text(j.response).AppendAnswer(dst)
}

func (j *job) AppendFailure(dst []byte) []byte { return text("failed").AppendAnswer(dst) }

// next are the next jobs to be begun, by key.
func (l *lines) next(n int) map[string]*job {
	all := make(map[string]*job)
	for range n {
		j := <-l.begun
		all[string(j.key)] = j
	}
	return all
}

// An instance is a server under test with one listener.
type testServer struct {
	*Server
	*lines
	addr net.Addr
	log  *testutil.Buffer
}

// kinds are what start knows: a server with workers or one that is inline, on a unix socket or over TCP.
var kinds = []string{"unix", "tcp", "unix inline", "tcp inline"}

// forEachKindInBubble is like each, for a test of timeouts: it runs on a fake clock and an in-memory network.
func forEachKindInBubble(t *testing.T, test func(t *testing.T, kind string)) {
	for _, kind := range kinds {
		testutil.RunBubble(t, kind, func(t *testing.T) { test(t, kind) })
	}
}

// each runs a test with each kind of server.
func forEachKind(t *testing.T, test func(t *testing.T, kind string)) {
	for _, kind := range kinds {
		t.Run(kind, func(t *testing.T) { test(t, kind) })
	}
}

func start(t *testing.T, kind string, limits Limits) *testServer {
	t.Helper()
	network, _, inline := strings.Cut(kind, " ")
	i := &testServer{lines: newLines(), log: new(testutil.Buffer)}
	if limits.RequestTimeout == 0 {
		limits.RequestTimeout = testTimeout // the default would expire on a busy machine
	}
	cfg := i.config()
	cfg.Inline, cfg.Limits, cfg.Logger = inline, limits, slog.New(slog.NewTextHandler(i.log, nil))
	var err error
	if i.Server, err = New(cfg); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { // after the server is closed
		if s := i.Stats(); s.Connections != 0 || s.Untaken != 0 || i.counters.unfinished.Load() != 0 {
			t.Errorf("in the end: %+v", s)
		}
	})
	l := testutil.Listen(t, network)
	i.addr = l.Addr()
	testutil.Serve(t, l, i)
	return i
}

// until waits until the server's figures are as they should be.
func (i *testServer) waitForStats(t testing.TB, what string, ok func(Stats) bool) {
	t.Helper()
	testutil.Eventually(t, what, func() bool { return ok(i.Stats()) })
}

func (i *testServer) dial(t *testing.T) *peer {
	t.Helper()
	nc := testutil.Dial(t, i.addr.Network(), i.addr.String())
	return &peer{t, nc}
}

// served is a server that is closed when the test ends.
func newServer(t *testing.T, cfg Config) *Server {
	t.Helper()
	s, err := New(cfg)
	testutil.OK(t, err)
	t.Cleanup(func() { s.Close() })
	return s
}

// dialed starts a server and connects to it.
func startAndDial(t *testing.T, kind string, limits Limits) (*testServer, *peer) {
	t.Helper()
	i := start(t, kind, limits)
	return i, i.dial(t)
}

// A peer is a client of the toy protocol.
type peer struct {
	t *testing.T
	net.Conn
}

func (p *peer) send(lines ...string) {
	p.t.Helper()
	if _, err := io.WriteString(p, strings.Join(lines, "\n")+"\n"); err != nil {
		p.t.Fatal(err)
	}
}

// want reads what must come next, and no more.
func (p *peer) want(lines ...string) {
	p.t.Helper()
	want := strings.Join(lines, "\n") + "\n"
	got := make([]byte, len(want))
	if n, err := io.ReadFull(p, got); err != nil || string(got) != want {
		p.t.Fatalf("got %.200q, %v, want %.200q", got[:n], err, want)
	}
}

// wantClosed fails the test unless the server closes the connection without a further word.
func (p *peer) wantClosed() {
	p.t.Helper()
	var timeout net.Error
	if n, err := p.Read(make([]byte, 1)); n > 0 || errors.As(err, &timeout) && timeout.Timeout() {
		p.t.Fatalf("connection still open: %d bytes, %v", n, err)
	}
}

// piped is a connection to a server that has no listener.
func dialPipe(s *Server) net.Conn {
	ours, theirs := net.Pipe()
	go s.ServeConn(theirs)
	return ours
}

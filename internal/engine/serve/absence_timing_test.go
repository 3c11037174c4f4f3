package serve

import (
	"io"
	"net"
	"runtime"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/base/rawconn"
	"github.com/distcache/distcache/internal/test/testutil"
)

// TestAbsenceJustAboveTheTimeout checks that no margin is added to the timeout, wherever the ticks fall.
func TestAbsenceJustAboveTheTimeout(t *testing.T) {
	const timeout, excess = 3 * time.Second, 10 * time.Millisecond
	for title, beAbsent := range map[string]func(*Server, *fakeMember){
		"pause": func(s *Server, _ *fakeMember) {
			pause(s, timeout+excess)
			s.checkAbsence()
		},
		"no leader": func(_ *Server, m *fakeMember) {
			time.Sleep(excess)
			m.leaderless.Store(new(time.Now()))
			time.Sleep(timeout + excess)
			m.leaderless.Store(nil)
		},
		"no leader, which is back before a late check": func(s *Server, _ *fakeMember) {
			s.absence.leaderless.Store(new(time.Now().Add(-timeout - absenceTick - excess)))
		},
	} {
		testutil.RunBubble(t, title, func(t *testing.T) {
			cfg, member := newLines().config(), new(fakeMember)
			cfg.RequestTimeout, cfg.Member = timeout, member
			s := newServer(t, cfg)
			p := connect(t, s, false)
			beAbsent(s, member)
			_, _ = io.WriteString(p, "say late\n") // This fails if the connection has ended already.
			p.wantClosed()
		})
	}
}

// TestPauseIsOneAbsence checks that a node does not disconnect its clients again for the lack of a leader in a pause.
func TestPauseIsOneAbsence(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		cfg, member := newLines().config(), new(fakeMember)
		cfg.Member = member
		s := newServer(t, cfg)
		pause(s, time.Minute)
		s.checkAbsence()
		member.leaderless.Store(new(time.Now().Add(-time.Minute)))
		p := connect(t, s, false)
		synctest.Sleep(time.Minute)
		p.wantOpen()
	})
}

// A socketListener is a TCP or Unix listener.
type socketListener interface {
	net.Listener
	syscall.Conn
	deadlineListener
}

// An observedListener reports each call of Accept.
type observedListener struct {
	socketListener
	accepting chan struct{}
}

func (l observedListener) Accept() (net.Conn, error) {
	l.accepting <- struct{}{}
	return l.socketListener.Accept()
}

// A reportingSession consumes all input, and reports that input when its connection has ended.
type reportingSession struct {
	input  string
	report chan<- string
}

func (s *reportingSession) Next(b []byte) (int, error) {
	s.input += string(b)
	return len(b), nil
}

func (s *reportingSession) Ended() { s.report <- s.input }

// TestConnectionAfterPauseIsSpared checks that only the connections that have waited through a pause lose their input.
// The clock of a bubble stands still while the server waits for real sockets, so the pause has always just ended.
func TestConnectionAfterPauseIsSpared(t *testing.T) {
	testutil.LargeButRaced(t)
	testutil.NeedsLinux(t, "detects a disconnect behind unread bytes")
	for _, network := range []string{"tcp", "unix"} {
		for title, waiting := range map[string]int{"idle": 0, "busy": 3} {
			l := observedListener{testutil.Listen(t, network).(socketListener), make(chan struct{}, 100)}
			sendAndClose := func(t *testing.T, input string) {
				nc, err := net.Dial(network, l.Addr().String())
				testutil.OK(t, err)
				defer nc.Close()
				_, err = io.WriteString(nc, input)
				testutil.OK(t, err)
			}
			testutil.RunBubble(t, network+" "+title, func(t *testing.T) {
				parsed := make(chan string, 100)
				s := newServer(t, Config{MaxMessage: maxLine, Open: func(c *Conn) Session {
					for !rawconn.PeerClosed(c.nc) {
						runtime.Gosched()
					}
					return &reportingSession{report: parsed}
				}})
				for range waiting {
					sendAndClose(t, "old")
				}
				if waiting > 0 {
					pause(s, time.Minute)
				}
				testutil.Serve(t, l, s)
				<-l.accepting
				if waiting == 0 {
					pause(s, time.Minute)
					s.checkAbsence()
					<-l.accepting
				}
				for range waiting {
					if got := <-parsed; got != "" {
						t.Errorf("the input %q was parsed", got)
					}
				}
				sendAndClose(t, "new")
				if got := <-parsed; got != "new" {
					t.Errorf("got the input %q, want %q", got, "new")
				}
			})
		}
	}
}

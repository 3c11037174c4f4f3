package testutil

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/base/system"
	"github.com/distcache/distcache/internal/test/realclock"
	"github.com/distcache/distcache/wire"
)

// A Daemon is a server program whose run function executes in a goroutine of the test.
type Daemon struct {
	Cancel context.CancelFunc  // asks the daemon to stop, like SIGTERM
	Ended  chan error          // receives the result of the run function, and is then closed
	Out    Buffer              // standard output
	Log    Buffer              // Log collects everything that the daemon logs.
	Logged map[string][]string // Logged maps each startup log message to the addresses that were logged with it.
}

// Start calls run in a new goroutine, and waits until the daemon logs, in JSON, that it has started. The daemon is
// stopped when the test ends.
func Start(t testing.TB, run func(ctx context.Context, stdout, stderr io.Writer) error) *Daemon {
	t.Helper()
	realclock.Check(t)
	ctx, cancel := context.WithCancel(context.Background())
	d := &Daemon{Cancel: cancel, Ended: make(chan error, 1), Logged: map[string][]string{}}
	r, w := io.Pipe()
	go func() {
		err := run(ctx, &d.Out, w)
		w.Close()
		d.Ended <- err
		close(d.Ended)
	}()
	t.Cleanup(func() {
		cancel()
		for range d.Ended { // wait until the daemon has exited
		}
	})
	timer := time.AfterFunc(Timeout, func() { r.CloseWithError(os.ErrDeadlineExceeded) })
	defer timer.Stop()
	log := bufio.NewScanner(io.TeeReader(r, &d.Log))
	for log.Scan() {
		var line struct{ Msg, Address string }
		if err := json.Unmarshal(log.Bytes(), &line); err != nil {
			t.Fatalf("log line %q is not JSON: %v", log.Text(), err)
		}
		d.Logged[line.Msg] = append(d.Logged[line.Msg], line.Address)
		if line.Msg == "started" || line.Msg == "ready" { // dc_snoop logs only "ready"
			go io.Copy(&d.Log, r)
			return d
		}
	}
	if log.Err() != nil {
		t.Fatalf("the daemon did not log its start within %v:\n%s", Timeout, &d.Log)
	}
	t.Fatalf("the daemon did not start: %v", <-d.Ended)
	return nil
}

// Stop stops the daemon as SIGTERM would, waits for it, and returns its error.
func (d *Daemon) Stop() error {
	d.Cancel()
	return <-d.Ended
}

// Exchange sends one request of the distcache protocol on nc, and returns the payload of the response. It
// sets the deadline of nc to [Timeout] from now.
func Exchange(nc net.Conn, op wire.Op, payload []byte) ([]byte, error) {
	if err := nc.SetDeadline(time.Now().Add(Timeout)); err != nil {
		return nil, err
	}
	if _, err := nc.Write(wire.AppendMessage(nil, &wire.Message{UID: 1, Op: op, Payload: payload})); err != nil {
		return nil, err
	}
	var m wire.Message
	err := wire.NewReader(nc, wire.Responses).Read(&m)
	return m.Payload, err
}

// Page sends an HTTP GET for path to the admin listener at the given network address, and returns the status code and
// the body.
func Page(t testing.TB, network, at, path string) (int, string) {
	t.Helper()
	realclock.Check(t)
	c := http.Client{Timeout: Timeout, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return system.Current().Dial(ctx, network, at)
		},
	}}
	resp, err := c.Get("http://localhost" + path)
	OK(t, err)
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	OK(t, err)
	return resp.StatusCode, string(b)
}

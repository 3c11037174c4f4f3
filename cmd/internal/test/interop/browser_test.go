package interop

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// A browser is a headless Chromium that is controlled through a pipe with the DevTools protocol.
type browser struct {
	t       *testing.T
	in      io.Writer
	out     *os.File
	reader  *bufio.Reader // reads from out
	url     string        // the URL of the page, according to the events read so far
	session string        // the DevTools session ID of the page
	lastID  int           // the ID of the last command sent
}

// reboundHost is a name that the browser resolves to 127.0.0.1, as it would after DNS rebinding.
const reboundHost = "rebound.test"

// startBrowser starts a headless Chromium that runs until the test ends and can reach only 127.0.0.1.
func startBrowser(t *testing.T) *browser {
	t.Helper()
	theirIn, in, err := os.Pipe()
	testutil.OK(t, err)
	out, theirOut, err := os.Pipe()
	testutil.OK(t, err)
	cmd := exec.CommandContext(t.Context(), "chromium", "--headless", "--disable-gpu", "--disable-quic",
		"--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync",
		"--host-resolver-rules=MAP "+reboundHost+" 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
		"--user-data-dir="+t.TempDir(), "--remote-debugging-pipe", "about:blank")
	if os.Geteuid() == 0 {
		cmd.Args = append(cmd.Args, "--no-sandbox") // required when running as root
	}
	cmd.Env = append(os.Environ(), "TMPDIR="+testutil.ShortDir(t)) // A killed Chromium leaves a socket there.
	cmd.ExtraFiles = []*os.File{theirIn, theirOut}
	// Chromium's child processes write to its profile directory too, so they must exit before it is removed. If Stderr
	// is not a file, they inherit a pipe, and Wait returns only when all of them have closed it.
	cmd.Stderr = io.Discard
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	testutil.OK(t, cmd.Start())
	theirIn.Close()
	theirOut.Close()
	b := &browser{t: t, in: in, out: out, reader: bufio.NewReader(out)}
	t.Cleanup(func() {
		_ = cmd.Wait() // The exit status only says that Chromium was killed.
		in.Close()
		out.Close()
	})
	var page struct{ TargetID, SessionID string }
	b.do("Target.createTarget", map[string]any{"url": "about:blank"}, &page)
	b.do("Target.attachToTarget", map[string]any{"targetId": page.TargetID, "flatten": true}, &page)
	b.session = page.SessionID
	b.do("Page.enable", map[string]any{}, new(any)) // turns on the events about navigation
	return b
}

// do sends a DevTools command and decodes its response into result.
func (b *browser) do(method string, params map[string]any, result any) {
	b.t.Helper()
	b.lastID++
	command, err := json.Marshal(map[string]any{"id": b.lastID, "method": method, "params": params})
	testutil.OK(b.t, err)
	if b.session != "" {
		command = fmt.Appendf(command[:len(command)-1], `,"sessionId":%q}`, b.session)
	}
	_, err = b.in.Write(append(command, 0))
	testutil.OK(b.t, err)
	for {
		switch answer := b.read("the response to " + method); {
		case answer.ID != b.lastID: // an event
		case answer.Error != nil:
			b.t.Fatalf("%s: %s", method, answer.Error)
		default:
			testutil.OK(b.t, json.Unmarshal(answer.Result, result))
			return
		}
	}
}

// A devToolsMessage is a response, which has an ID, or an event, which has a Method.
type devToolsMessage struct {
	ID            int
	Result, Error json.RawMessage
	Method        string
	Params        struct{ Frame struct{ URL string } }
}

// read returns the next message, and updates b.url. awaited says what the caller waits for.
func (b *browser) read(awaited string) (m devToolsMessage) {
	b.t.Helper()
	testutil.OK(b.t, b.out.SetReadDeadline(time.Now().Add(testutil.Timeout)))
	text, err := b.reader.ReadBytes(0)
	if err != nil {
		b.t.Fatalf("waiting for %s, with the browser at %q: %v", awaited, b.url, err)
	}
	testutil.OK(b.t, json.Unmarshal(text[:len(text)-1], &m))
	if m.Method == "Page.frameNavigated" {
		b.url = m.Params.Frame.URL
	}
	return m
}

// waitForURL waits until the browser has navigated to one of urls. A test cannot poll for that with eval, which fails
// during a navigation.
func (b *browser) waitForURL(urls ...string) {
	b.t.Helper()
	for !slices.Contains(urls, b.url) {
		b.read(fmt.Sprint("a navigation to one of ", urls))
	}
}

// open navigates the page to url.
func (b *browser) open(url string) {
	b.t.Helper()
	b.do("Page.navigate", map[string]any{"url": url}, new(any))
	b.waitForURL(url)
}

// resize sets the size of the viewport, in pixels.
func (b *browser) resize(width, height int) {
	b.t.Helper()
	b.do("Emulation.setDeviceMetricsOverride", map[string]any{"width": width, "height": height, "deviceScaleFactor": 1,
		"mobile": false}, new(any))
}

// eval evaluates a JavaScript expression in the page and returns the result as text. It waits for a promise.
func (b *browser) eval(expression string) string {
	b.t.Helper()
	var answer struct{ Result struct{ Value any } }
	b.do("Runtime.evaluate", map[string]any{"expression": expression, "awaitPromise": true}, &answer)
	return fmt.Sprint(answer.Result.Value)
}

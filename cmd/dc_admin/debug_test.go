package main

import (
	"archive/zip"
	"bytes"
	"context"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

const (
	profileParts = "goroutine.pprof heap.pprof cpu.pprof"
	statusParts  = "settings.json status.json overview.json metrics.txt"
)

// serveHandler serves handler on a Unix socket, and points DC_ADMIN_CONNECT at it.
func serveHandler(t *testing.T, handler http.HandlerFunc) {
	l, server := testutil.Listen(t, "unix"), &http.Server{Handler: handler}
	go server.Serve(l)
	t.Cleanup(func() { server.Close() })
	t.Setenv("DC_ADMIN_CONNECT", testutil.At(t, l).String())
}

// wantParts checks that the file at path is a private zip file with the named parts.
func wantParts(t *testing.T, path, want string) {
	t.Helper()
	archive, err := zip.OpenReader(path)
	testutil.OK(t, err)
	defer archive.Close()
	var names []string
	for _, f := range archive.File {
		if content, err := fs.ReadFile(archive, f.Name); err != nil || len(content) == 0 {
			t.Errorf("%s has %d bytes: %v", f.Name, len(content), err)
		}
		if f.Mode() != 0o600 {
			t.Errorf("%s unpacks with mode %v, want mode 0600", f.Name, f.Mode())
		}
		names = append(names, f.Name)
	}
	info, err := os.Stat(path)
	testutil.OK(t, err)
	if got := strings.Join(names, " "); got != want || info.Mode() != 0o600 {
		t.Errorf("got the parts %q with mode %v, want %q with mode 0600", got, info.Mode(), want)
	}
}

// wantMissingParts runs "debug", which must fail, write the parts in written, and name those in missing.
func wantMissingParts(t *testing.T, written, missing string, flags ...string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "report.zip")
	said := errorOutput(t, run(t.Context(), append(flags, "debug", path), io.Discard, io.Discard))
	wantParts(t, path, written)
	for name := range strings.FieldsSeq(missing) {
		if !strings.Contains(said, name) {
			t.Errorf("the error does not name %s: %s", name, said)
		}
	}
}

func TestDebug(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		serveHandler(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.URL.Path) })
		path := filepath.Join(t.TempDir(), "report.zip")
		mustRun(t, "debug", path)
		wantParts(t, path, profileParts+" "+statusParts)

		merged := openOutput(t, path, os.O_TRUNC)
		testutil.OK(t, run(t.Context(), []string{"debug", "-", "-json"}, merged, merged)) // -json causes a warning.
		wantParts(t, path, profileParts+" "+statusParts)
		content, err := os.ReadFile(path)
		if err != nil || bytes.Contains(content, []byte("-json")) || bytes.Contains(content, []byte(`"ok"`)) {
			t.Errorf("standard output has more than the zip file: %v", err)
		}

		const usage = `"debug" takes one file, or - for standard output`
		checkUsageErrors(t, map[string]string{"debug": usage, "debug a b": usage})
	})
}

func TestDebugOfEarlierRelease(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		for _, status := range []string{`{"node": "n1", "role": "leader"}`, `{"servers": []}`} {
			serveHandler(t, func(w http.ResponseWriter, r *http.Request) {
				if strings.HasPrefix(r.URL.Path, "/v1/profile/") {
					http.NotFound(w, r)
					return
				}
				fmt.Fprint(w, status)
			})
			wantMissingParts(t, statusParts, profileParts)
		}
	})
}

func TestFailedDebugKeepsTheEarlierFile(t *testing.T) {
	for _, fault := range []string{"frozen", "refused", "interrupted"} {
		runSerialBubble(t, fault, func(t *testing.T) {
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			var requests atomic.Int32
			serveHandler(t, func(w http.ResponseWriter, r *http.Request) {
				switch isFirst := requests.Add(1) == 1; {
				case fault == "frozen" && isFirst: // The command must not ask for the other parts.
					<-r.Context().Done()
				case fault == "refused":
					http.Error(w, `{"error": "refused"}`, http.StatusForbidden)
				case fault == "interrupted" && !isFirst:
					interrupt()
				}
			})
			path := filepath.Join(t.TempDir(), "report.zip")
			testutil.OK(t, os.WriteFile(path, []byte("evidence"), 0o600))
			said := errorOutput(t, run(ctx, []string{"debug", path, "-timeout", "200ms"}, io.Discard, io.Discard))
			if content, err := os.ReadFile(path); string(content) != "evidence" {
				t.Errorf("the file was changed (%v), and the command said: %s", err, said)
			}
		})
	}
}

// interruptAt serves the parts of "debug" up to the request for path, which hangs. It returns a context that this
// request cancels, as Ctrl-C would.
func interruptAt(t *testing.T, path string) context.Context {
	ctx, interrupt := context.WithCancel(t.Context())
	serveHandler(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == path {
			interrupt()
			<-r.Context().Done()
		}
		fmt.Fprint(w, r.URL.Path)
	})
	return ctx
}

func TestInterruptedDebugKeepsTheProfiles(t *testing.T) {
	for _, c := range []struct{ output, hangs, want string }{
		{"new file", "/v1/profile/cpu", "goroutine.pprof heap.pprof"},
		{"new file", "/v1/settings", profileParts},
		{"earlier file", "/v1/settings", profileParts},
		{"standard output", "/v1/profile/cpu", "goroutine.pprof heap.pprof"},
		{"standard output", "/v1/overview", profileParts + " settings.json status.json"},
	} {
		runSerialBubble(t, c.output+c.hangs, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "report.zip")
			if c.output != "new file" {
				testutil.OK(t, os.WriteFile(path, []byte("earlier"), 0o600))
			}
			operand, stdout := path, io.Discard
			if c.output == "standard output" {
				operand, stdout = "-", openOutput(t, path, os.O_TRUNC)
			}
			said := errorOutput(t, run(interruptAt(t, c.hangs), []string{"debug", operand}, stdout, io.Discard))
			if !strings.Contains(said, "metrics.txt: interrupted") || strings.Contains(said, "Nothing was written") {
				t.Errorf("the command said: %s", said)
			}
			wantParts(t, path, c.want)
		})
	}
}

func TestDebugInterruptedBeforeAnyPartWritesNothing(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		var stdout bytes.Buffer
		ctx := interruptAt(t, "/v1/profile/goroutine")
		said := errorOutput(t, run(ctx, []string{"debug", "-"}, &stdout, io.Discard))
		if stdout.Len() > 0 {
			t.Errorf("the command wrote %d bytes, and said: %s", stdout.Len(), said)
		}
	})
}

// A deadlockedNode never returns its status while its context lasts.
type deadlockedNode struct {
	fakeNode
	ctx context.Context
}

func (n *deadlockedNode) Status() raftstore.Status {
	<-n.ctx.Done()
	return raftstore.Status{}
}

func TestDebugOfDeadlockedNode(t *testing.T) {
	testutil.Large(t)
	serve(t, &deadlockedNode{ctx: t.Context()})
	wantMissingParts(t, profileParts, statusParts, "-timeout", "3s")
}

func TestCPUProfileIsNoStall(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		c := &call{options: &options{timeout: testutil.Timeout}}
		serveHandler(t, func(w http.ResponseWriter, r *http.Request) {
			if isPaused := c.activity.paused.Load() > 0; isPaused != (r.URL.Path == "/v1/profile/cpu") {
				t.Errorf("%s: the notices are paused: %t", r.URL.Path, isPaused)
			}
		})
		c.node = admin.NewClient(testutil.Address(t, os.Getenv("DC_ADMIN_CONNECT")).Dial)
		defer c.node.Close()
		_, err := c.writeDebugParts(t.Context(), io.Discard, false)
		testutil.OK(t, err)
	})
}

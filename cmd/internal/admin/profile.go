package admin

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"runtime"
	"runtime/pprof"
	"time"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/base/wait"
)

// CPUProfileTime is how long a CPU profile runs. It is shorter than the response timeouts of nodes and proxies.
const CPUProfileTime = 5 * time.Second

// HandleProfiles registers the routes for Go's profiles. They need the role admin, and use no store, so they also work
// in a deadlock. A profile holds only code locations and counts, unlike a stack dump, which has arguments.
func HandleProfiles(mux *http.ServeMux) {
	mux.HandleFunc("POST /v1/profile/goroutine", profileHandler(writeGoroutineProfile))
	mux.HandleFunc("POST /v1/profile/heap", profileHandler(writeHeapProfile))
	mux.HandleFunc("POST /v1/profile/cpu", profileHandler(writeCPUProfile))
}

func profileHandler(write func(context.Context, io.Writer) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if e := authorize(r); e != nil { // A proxy has no other route that needs a role.
			respondError(w, e)
			return
		}
		var profile bytes.Buffer
		if err := write(r.Context(), &profile); err != nil {
			respondError(w, err)
			return
		}
		w.Header().Set("Content-Type", "application/octet-stream")
		_, _ = profile.WriteTo(w) // fails only if the client has disconnected
	}
}

func writeGoroutineProfile(_ context.Context, w io.Writer) error {
	return pprof.Lookup("goroutine").WriteTo(w, 0)
}

func writeHeapProfile(_ context.Context, w io.Writer) error {
	runtime.GC() // The profile describes the heap as of the last collection.
	return pprof.WriteHeapProfile(w)
}

func writeCPUProfile(ctx context.Context, w io.Writer) error {
	if err := pprof.StartCPUProfile(w); err != nil {
		return err
	}
	defer pprof.StopCPUProfile()
	wait.For(ctx, CPUProfileTime)
	return nil
}

// deadlockTimeout is how long a request for a profile waits for the store to supply the access rules.
const deadlockTimeout = 2 * time.Second

// blockedDespiteDeadlock is like client.Blocked. If the store does not respond, it uses the last rules that were read.
func blockedDespiteDeadlock(client *access.Client) (bool, error) {
	var blocked bool
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		blocked, err = client.Blocked()
	}()
	select {
	case <-done:
		return blocked, err
	case <-time.After(deadlockTimeout):
		return !client.Latest().HasAny(), nil // Only a block takes away an administrator's rights.
	}
}

// Fetch returns the undecoded response of a node or proxy to a request without arguments.
func (c *Client) Fetch(ctx context.Context, method, path string) ([]byte, error) {
	resp, err := c.sendChecked(ctx, method, path, nil)
	if errors.Is(err, ErrProxy) {
		return nil, &Error{Code: http.StatusNotFound, Message: "this version of dc_client does not provide it"}
	}
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	return io.ReadAll(http.MaxBytesReader(nil, resp.Body, maxResponseBytes))
}

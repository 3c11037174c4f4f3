package main

import (
	"context"
	"errors"
	"net/http"
	"os"
	"sync/atomic"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/cmd/internal/healthz"
	"github.com/distcache/distcache/cmd/internal/httpd"
	"github.com/distcache/distcache/raftstore/offline"
)

const waitingForKey = "waiting for the seal key"

// mustAwaitSealKey reports whether the node has data and its -seal file is missing or empty. That is normal after a
// reboot, because the key belongs on a memory file system. A new node does not wait, because its missing key is more
// likely a mistyped path.
func (o *options) mustAwaitSealKey() bool {
	if o.Seal == "" {
		return false
	}
	info, err := os.Stat(o.Seal)
	missing := errors.Is(err, os.ErrNotExist) || err == nil && info.Size() == 0
	node, _ := offline.NodeName(o.Dir)
	return missing && node != ""
}

// openWithSealKey opens the store, after waiting for the seal key if necessary. Until then it rejects clients.
//
// Once the wait has begun, no problem with the file ends it: a file that is being delivered can be incomplete or have
// the wrong owner for a moment.
func (s *service) openWithSealKey(ctx context.Context, open opener) error {
	if !s.opts.mustAwaitSealKey() {
		for _, l := range s.Listeners() {
			defer rejectConnections(l)()
		}
		return s.open(open)
	}
	for l := range s.ClientListeners {
		defer rejectConnections(l)()
	}
	var arrived atomic.Bool
	// Keep answering while the store opens, because a supervisor that has seen the node alive expects it to stay so.
	defer s.reportAlive(func(context.Context) error {
		if arrived.Load() {
			return errors.New("starting")
		}
		return errors.New(waitingForKey)
	})()
	if err := s.process.Await(ctx, waitingForKey, s.opts.checkSeal); err != nil {
		return err
	}
	arrived.Store(true)
	return s.open(open)
}

// reportAlive serves the admin listeners until stop is called. The liveness check passes, and every other request fails
// with the error of notReady.
func (s *service) reportAlive(notReady healthz.Check) (stop func()) {
	mux := http.NewServeMux()
	healthz.Handle(mux, func(context.Context) error { return nil }, notReady)
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		const code = http.StatusServiceUnavailable
		httpd.WriteJSON(w, code, &admin.Error{Code: code, Message: "this node is " + notReady(r.Context()).Error()})
	})
	server := httpd.New(mux, s.log, adminTimeout)
	s.ServeAdminsMeanwhile("dc_admin", server.Serve)
	return func() {
		ctx, cancel := context.WithTimeout(context.Background(), adminTimeout)
		defer cancel()
		_ = server.Shutdown(ctx) // Closing the interim listeners cannot fail.
	}
}

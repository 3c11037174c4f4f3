// Package httpd is the daemons' HTTP server, used by dc_admin, Prometheus and load balancers. It limits the
// connections, time and memory that clients can consume.
package httpd

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"
)

// MaxHeader is the maximum size of a request's headers, in bytes.
const MaxHeader = 16 << 10

// These timeouts limit how long a slow or idle client can hold a connection.
const (
	headerTimeout  = 5 * time.Second
	requestTimeout = 10 * time.Second // time limit for reading a whole request
	idleTimeout    = 30 * time.Second
)

// A Server serves HTTP on any number of listeners, which share its connection and request limits.
type Server struct {
	http    http.Server
	conns   connTracker
	handler http.Handler
}

// New returns a Server for handler. responseTimeout is the time allowed for handling a request and writing the
// response, in addition to the time allowed for reading the request.
func New(handler http.Handler, log *slog.Logger, responseTimeout time.Duration) *Server {
	s := &Server{handler: handler}
	s.http = http.Server{
		Handler:           s,
		ConnState:         s.conns.onConnState,
		ConnContext:       s.conns.context,
		ReadHeaderTimeout: headerTimeout,
		ReadTimeout:       requestTimeout,
		WriteTimeout:      requestTimeout + responseTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    MaxHeader,
		ErrorLog:          newErrorLog(log),
	}
	return s
}

// ServeHTTP passes the request to the handler, or responds with 503 if too many requests are in flight.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	end, ok := s.conns.begin(r)
	if !ok {
		http.Error(w, "too many requests at once", http.StatusServiceUnavailable)
		return
	}
	defer end()
	s.handler.ServeHTTP(w, r)
}

// Serve accepts connections on l. It returns nil after Shutdown, or the error if the listener fails.
func (s *Server) Serve(l net.Listener) error {
	if err := s.http.Serve(listener{l, &s.conns}); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// Shutdown closes the listeners and waits for in-flight requests. When ctx is done, it closes the remaining
// connections.
func (s *Server) Shutdown(ctx context.Context) error {
	// Close all connections when ctx is done. Otherwise a TLS client that stops reading would block Shutdown and Close.
	defer context.AfterFunc(ctx, s.conns.closeAll)()
	if s.http.Shutdown(ctx) != nil {
		return s.http.Close()
	}
	return nil
}

// WriteJSON writes an HTTP response with the given status code and v encoded as JSON.
func WriteJSON(w http.ResponseWriter, code int, v any) {
	b, err := json.Marshal(v)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(code)
	_, _ = w.Write(append(b, '\n')) // fails only if the client has disconnected
}

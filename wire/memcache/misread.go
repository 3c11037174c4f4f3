package memcache

import (
	"sync/atomic"

	"github.com/distcache/distcache/wire/store"
)

// This server can fail a request of the binary protocol at points where memcached does not. This file handles three
// such points, at which a library would misread the usual error response. quiet.go handles a fourth.

// opGetWithKey and opGetWithKeyQuiet are the opcodes GETK and GETKQ, with which libmemcached reads. That library
// reports every error status as a miss, and PHP then overwrites the login with an empty PHP session. So these requests
// close the connection if they fail temporarily, which libmemcached does report as an error.
//
// The other gets keep the connection open, unless a text get has already sent values. Their clients, such as Dalli and
// python-memcached, would avoid the server for half a minute or more after a lost connection.
const (
	opGetWithKey      = 0x0c
	opGetWithKeyQuiet = 0x0d
)

// reportHangUp logs why the server closes a connection, which the client cannot learn. status is the failure that the
// client would have misread.
func (s *Server) reportHangUp(status uint16) {
	cause := statusText(status)
	s.refusalLog.WarnOf(cause, "closing a memcached connection, because its client would misread an error",
		"error", cause)
}

// A quietRun is a sequence of quiet writes without opaque values.
//
// A client finds the errors of such a run by sending a no-op, and reading up to its response. Dalli 2.7 never does, and
// Dalli 3.0 only at the end of a block. They would take an error for the response to their next request, and from then
// on return the values of other keys. So if a write has failed, any other next request closes the connection.
type quietRun struct {
	failure atomic.Uint32 // the status of a write that has failed, or statusOK
}

// note records the status of one of the run's writes. It ignores the results that a healthy memcached has too, such as
// the miss of a delete. r is nil for a request that belongs to no run.
func (r *quietRun) note(status uint16) {
	if r != nil && (isTemporary(status) || status == statusNotAllowed) {
		r.failure.Store(uint32(status))
	}
}

// trackQuietRun lets a binary request begin, continue or end a quietRun. c is the request's opcode, and reply is its
// response so far. trackQuietRun returns false if the connection must be closed instead of executing the request.
func (h *handler) trackQuietRun(c opcode, reply binaryReply) bool {
	run := h.quietRun
	if c.quiet && !c.command.returnsValue() && reply.opaque == 0 {
		if run == nil {
			h.quietRun = new(quietRun)
		}
		return true
	}
	h.quietRun = nil
	if run == nil || reply.opcode == opNoop || reply.opaque != 0 {
		return true
	}
	h.conn.Drain()
	failure := uint16(run.failure.Load())
	if failure != statusOK {
		h.server.reportHangUp(failure)
	}
	return failure == statusOK
}

// versionStatus returns the status for a binary version request, which load balancers use as a health check.
//
// Dalli sends that request when it connects, which may be at the end of a quiet block. statusUnavailable would raise an
// exception there, and the thread would never leave the block's mode. Dalli accepts statusNotFound.
func (h *handler) versionStatus() uint16 {
	h.toldNotReady = store.Ready(h.server.cfg.Store) != nil
	if h.toldNotReady {
		return statusNotFound
	}
	return statusOK
}

// isStillNotReady reports whether the server has not been ready since it failed the connection's version request. The
// connection's requests then fail at once. Dalli would give up on each after a second, reconnect and send it again, for
// as long as the outage lasts.
func (h *handler) isStillNotReady() bool {
	if h.toldNotReady && store.Ready(h.server.cfg.Store) == nil {
		h.toldNotReady = false
	}
	return h.toldNotReady
}

package resp

import (
	"time"

	"github.com/distcache/distcache/wire/resp/internal/reply"
)

// This file emulates Redis's BUSY reply. Redis serves no other client while a script runs, and replies BUSY once the
// script has run too long. This server keeps serving other clients, and replies BUSY only if a client has lowered
// lua-time-limit.

const (
	busyScript = reply.Static("-BUSY Redis is busy running a script. You can only call SCRIPT KILL or " +
		"SHUTDOWN NOSAVE.\r\n")
	busyFunction = reply.Static("-BUSY Redis is busy running a script. You can only call FUNCTION KILL or " +
		"SHUTDOWN NOSAVE.\r\n")
)

// defaultBusyMillis is Redis's default lua-time-limit: the milliseconds that a script may run before other clients get
// BUSY replies.
const defaultBusyMillis = 5000

// busyAfter returns how long a script may run before other clients get BUSY replies. It returns 0 if BUSY replies are
// disabled. They require Config.AllowFlush, because locking out other clients is as disruptive as deleting their data.
func (s *Server) busyAfter() time.Duration {
	if !s.cfg.AllowFlush { // Return early in the common case, because this function runs for every command.
		return 0
	}
	limit := s.tunables["lua-time-limit"].Load()
	if limit <= 0 || limit >= defaultBusyMillis {
		return 0
	}
	return time.Duration(limit) * time.Millisecond
}

// busy returns a BUSY error reply if a script has been running longer than the configured limit and command c is not
// exempt. Otherwise it returns "".
func (s *Server) busy(c *tableRow) reply.Static {
	limit := s.busyAfter()
	if limit == 0 || c == nil || c.allowedBeforeAuth {
		return ""
	}
	switch c.Name {
	case "multi", "discard", "watch", "unwatch", "script|kill", "function|kill", "function|stats":
		return ""
	}
	switch {
	case s.scripts.Busy(false, limit):
		return busyScript
	case s.scripts.Busy(true, limit):
		return busyFunction
	}
	return ""
}

// kill executes SCRIPT KILL, or FUNCTION KILL if the parameter function is true. The killed script's writes are rolled
// back.
func (s *Server) kill(function bool) reply.Static {
	switch {
	case s.scripts.Kill(function):
		return reply.OK
	case !s.scripts.Busy(!function, 0):
		return "-NOTBUSY No scripts in execution right now.\r\n"
	case function:
		return busyScript
	}
	return busyFunction
}

package resp

import "time"

// While a script runs, Redis does nothing else, and says so after a while. Here others go on. But clients can have that
// answer too, by setting the time after which it comes.

const (
	busyScript   = staticReply("-BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.\r\n")
	busyFunction = staticReply("-BUSY Redis is busy running a script. You can only call FUNCTION KILL or " +
		"SHUTDOWN NOSAVE.\r\n")
)

// defaultBusyMillis is how many milliseconds a script runs until Redis answers that it is busy.
const defaultBusyMillis = 5000

// busyAfter is how long a script runs until others are refused, 0 if they never are. As that is no less than deleting
// their records, it takes the same permission.
func (s *Server) busyAfter() time.Duration {
	if !s.cfg.AllowFlush { // most servers: each command asks
		return 0
	}
	limit := s.encodings["lua-time-limit"].Load()
	if limit <= 0 || limit >= defaultBusyMillis {
		return 0
	}
	return time.Duration(limit) * time.Millisecond
}

// busy refuses a command while a script runs for longer than clients have set.
func (s *Server) busy(c *command) staticReply {
	limit := s.busyAfter()
	if limit == 0 || c == nil || c.allowedBeforeAuth {
		return ""
	}
	switch c.name {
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

// kill carries out SCRIPT KILL and FUNCTION KILL. What a script has changed until then does not take place.
func (s *Server) kill(function bool) staticReply {
	switch {
	case s.scripts.Kill(function):
		return ok
	case !s.scripts.Busy(!function, 0):
		return "-NOTBUSY No scripts in execution right now.\r\n"
	case function:
		return busyScript
	}
	return busyFunction
}

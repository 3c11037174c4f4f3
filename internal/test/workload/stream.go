package workload

import "time"

// A stream is a connection that stays open to receive pushed messages.
type stream struct {
	*Conn
	client   *client
	endpoint Endpoint
}

// openStream connects to e and executes the commands in setup, each of which has one reply. ok is false if that fails.
func (c *client) openStream(e Endpoint, setup ...command) (s *stream, ok bool) {
	if c.Gate != nil {
		c.Gate.Lock()
		defer c.Gate.Unlock()
	}
	conn, err := c.send(e, setup...)
	if err != nil {
		return nil, false
	}
	s = &stream{NewConn(conn, c.Timeout), c, e}
	for range setup {
		if _, ok := s.next(); !ok {
			conn.Close()
			return nil, false
		}
	}
	return s, true
}

// do sends one command and returns the next reply or pushed message, like next.
func (s *stream) do(cmd command) (r reply, ok bool) {
	_ = s.SetWriteDeadline(time.Now().Add(s.timeout))
	if _, err := s.Write(appendCommand(nil, cmd)); err != nil {
		return reply{}, false
	}
	return s.next()
}

// next returns the next reply or pushed message. ok is false after an error reply, a timeout or a disconnect.
func (s *stream) next() (r reply, ok bool) {
	_ = s.SetReadDeadline(time.Now().Add(s.timeout))
	ok = true
	r, err := readReply(s.in, func(message string) {
		ok = false
		_ = s.client.classify(s.endpoint, command{"a subscriber"}, message)
	})
	return r, ok && err == nil
}

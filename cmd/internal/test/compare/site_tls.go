package main

import (
	"errors"

	wireclient "github.com/distcache/distcache/wire/client"
)

const (
	// sessionsPerWave is how many TLS sessions are added before the store fills up, and again afterwards.
	sessionsPerWave = maxKeys / 10
	sessionBytes    = 200
	sessionTimeout  = runTimeout // No session should expire during a run.
)

// asTLSServer calls step with a client of distcache's own protocol.
func (s *site) asTLSServer(step func(c *wireclient.Client)) {
	c, err := wireclient.New(s.sessionAddress, wireclient.WithTimeout(replyTimeout))
	if err != nil {
		s.abort(err)
		return
	}
	defer c.Close()
	step(c)
}

// addSessions stores the TLS sessions of full handshakes, and returns the IDs that were acknowledged.
func (s *site) addSessions(wave string) (added []string) {
	s.add(sessionsRefused, 0)
	data := []byte(s.text(sessionBytes))
	s.asTLSServer(func(c *wireclient.Client) {
		for _, id := range numbered("session:"+wave, sessionsPerWave) {
			err := c.Add(s.ctx, []byte(id), data, sessionTimeout)
			s.countWrite(sessionsRefused, err)
			if err == nil {
				added = append(added, id)
			}
		}
	})
	return added
}

// resumeSessions reads the TLS sessions with the given IDs, and counts those that are missing.
func (s *site) resumeSessions(ids []string) {
	s.add(sessionsLost, 0)
	s.asTLSServer(func(c *wireclient.Client) {
		for _, id := range ids {
			_, err := c.Get(s.ctx, []byte(id))
			if errors.Is(err, wireclient.ErrNotFound) {
				s.add(sessionsLost, 1)
			} else if err != nil {
				s.countError(err)
			}
		}
	})
}

package interop

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
)

// This file sends the commands of Spring Session's RedisIndexedSessionRepository, because Debian does not package that
// library. The repository stores a session as a hash that outlives the session by five minutes. An empty string key has
// the session's real TTL, and the deletion or expiry of that key tells every application server that the session ended.

// These are the prefixes and names of the repository's keys and channels, in database springDB.
const (
	springDB          = "2"
	springHash        = "spring:session:sessions:"
	springTimer       = "spring:session:sessions:expires:"
	springExpirations = "spring:session:expirations:1800000000000"
	springIndex       = "spring:session:index:org.springframework.session.FindByIndexNameSessionRepository." +
		"PRINCIPAL_NAME_INDEX_NAME:ann"
	springCreated = "spring:session:event:" + springDB + ":created:"
	springDeleted = "__keyevent@" + springDB + "__:del"
	springExpired = "__keyevent@" + springDB + "__:expired"
)

// A springServer has the two connections of one application server. After the first error, its methods do nothing.
type springServer struct {
	commands, events *workload.Conn
	err              error
}

// startSpringSession connects one application server to each proxy of f, and returns a function that takes two sessions
// through their lives. The first server uses RESP3, like the Lettuce client, and the second RESP2, like Jedis.
func startSpringSession(t *testing.T, f *testCluster) (round, error) {
	var here, there springServer
	here.connect(t, f.places[0].redis, "3")
	there.connect(t, f.places[1].redis, "2")
	both := func(check func(*springServer)) {
		check(&here)
		check(&there)
	}
	number := 0
	return func() error {
		number++
		anonymous, loggedIn, idle := fmt.Sprint("a", number), fmt.Sprint("b", number), fmt.Sprint("c", number)
		here.create(anonymous)
		both(func(s *springServer) { s.awaitCreated(anonymous) })

		// A login changes the session ID. If the renaming were reported as "del", the next awaitEnd would fail.
		there.do("OK", "RENAME", springHash+anonymous, springHash+loggedIn)
		there.do("OK", "RENAME", springTimer+anonymous, springTimer+loggedIn)
		there.do("1", "SADD", springIndex, loggedIn)
		there.save(loggedIn, "1800")
		here.do("["+loggedIn+"]", "SMEMBERS", springIndex)

		// A logout deletes the timer key twice. Only the first deletion may cause an event.
		here.do("1", "SREM", springIndex, loggedIn)
		here.do("1", "SREM", springExpirations, "expires:"+loggedIn)
		here.do("1", "DEL", springTimer+loggedIn)
		here.do("0", "DEL", springTimer+loggedIn)
		both(func(s *springServer) { s.awaitEnd(springDeleted, loggedIn) })

		// An idle session expires although no client reads it.
		there.create(idle)
		there.save(idle, "1")
		both(func(s *springServer) { s.awaitCreated(idle) })
		both(func(s *springServer) { s.awaitEnd(springExpired, idle) })
		here.do("0", "EXISTS", springTimer+idle)
		return cmp.Or(here.err, there.err)
	}, cmp.Or(here.err, there.err)
}

// connect opens the server's connections with the given RESP version, enables notifications and subscribes to them.
func (s *springServer) connect(t *testing.T, at, version string) {
	for _, conn := range []**workload.Conn{&s.commands, &s.events} {
		if *conn, s.err = workload.Dial(at, testutil.Timeout); s.err != nil {
			return
		}
		t.Cleanup(func() { (*conn).Close() })
		if _, s.err = (*conn).Do("HELLO", version); s.err != nil {
			return
		}
	}
	s.do("OK", "SELECT", springDB)
	s.do("", "CONFIG", "GET", "notify-keyspace-events")
	s.do("OK", "CONFIG", "SET", "notify-keyspace-events", "Egx")
	s.err = cmp.Or(s.err, s.events.Send([]string{"SUBSCRIBE", springDeleted, springExpired},
		[]string{"PSUBSCRIBE", springCreated + "*"}))
	s.await("subscribe", springDeleted, "1")
	s.await("subscribe", springExpired, "2")
	s.await("psubscribe", springCreated+"*", "3")
}

// do sends a command and checks that the reply is want. If want is empty, any reply except an error is accepted.
func (s *springServer) do(want string, command ...string) {
	if s.err != nil {
		return
	}
	if got, err := s.commands.Do(command...); err != nil || want != "" && got != want {
		s.err = fmt.Errorf("%q: got %q, %v, want %q", command, got, err, want)
	}
}

// await checks that the next message on the subscribed connection has the elements want.
func (s *springServer) await(want ...string) {
	if s.err != nil {
		return
	}
	if got, err := s.events.Receive(); err != nil || got != "["+strings.Join(want, " ")+"]" {
		s.err = fmt.Errorf("got the message %q, %v, want %q", got, err, want)
	}
}

// create stores a new session and announces it.
func (s *springServer) create(id string) {
	s.do("OK", "HMSET", springHash+id, "creationTime", "1")
	s.do("", "PUBLISH", springCreated+id, "attributes")
	s.save(id, "1800")
}

// save sets the TTL of a session, as the repository does after each HTTP request.
func (s *springServer) save(id, seconds string) {
	s.do("", "SADD", springExpirations, "expires:"+id)
	s.do("1", "EXPIRE", springExpirations, "2100")
	s.do("0", "APPEND", springTimer+id, "")
	s.do("1", "EXPIRE", springTimer+id, seconds)
	s.do("1", "EXPIRE", springHash+id, "2100")
}

// awaitCreated checks that the next message announces the session id.
func (s *springServer) awaitCreated(id string) {
	s.await("pmessage", springCreated+"*", springCreated+id, "attributes")
}

// awaitEnd checks that the next notification about a session's timer key is for the session id, and arrives on channel.
// The session's attributes must still be readable, because the repository passes them to its listeners.
func (s *springServer) awaitEnd(channel, id string) {
	if channel == springDeleted {
		// The logout removed the last member of the index, which deleted the index too.
		s.await("message", channel, springIndex)
	}
	s.await("message", channel, springTimer+id)
	s.do("[creationTime 1]", "HGETALL", springHash+id)
}

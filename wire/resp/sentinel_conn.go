package resp

import (
	"slices"
	"strings"
	"sync/atomic"
)

// Redis and its Sentinels are separate servers, each with its own password and its own redis_mode. Here they share a
// port. This file makes up for that if Config.Sentinel is set.

const (
	// These constants limit the subscriptions of a connection that has not authenticated, and the bytes in a pattern.
	maxAnonymousSubscriptions = 16
	maxAnonymousPattern       = 64
)

// allowedAnonymously reports whether a client that has not authenticated may send the command c with args, although the
// server has a password. Such a client may learn the members' addresses and follow Sentinel's events. It may also send
// the commands with which client libraries open and check a connection, because they give up after a NOAUTH.
func (cc *clientConn) allowedAnonymously(c *tableRow, args [][]byte) bool {
	if !cc.s.sentinel.configured {
		return false
	}
	switch c.Name {
	case "sentinel|get-master-addr-by-name", "sentinel|masters", "sentinel|master", "sentinel|replicas",
		"sentinel|slaves", "sentinel|sentinels",
		"ping", "client|setname", "client|setinfo", "unsubscribe", "punsubscribe":
		return true
	case "subscribe", "psubscribe":
		names := args[1:]
		if cc.receiver.count()+len(names) > maxAnonymousSubscriptions {
			return false
		}
		if c.Name == "subscribe" {
			return !slices.ContainsFunc(names, func(name []byte) bool {
				return !isSentinelChannel(channelClass, string(name))
			})
		}
		// One matching pattern is enough, because node-redis includes a pattern that matches no event. Whatever else
		// the patterns match, they receive only Sentinel's events; see clientConn.newSubscription.
		return !slices.ContainsFunc(names, func(name []byte) bool { return len(name) > maxAnonymousPattern }) &&
			slices.ContainsFunc(names, matchesSentinelChannel)
	}
	return false
}

// matchesSentinelChannel reports whether pattern matches one of sentinelChannels.
func matchesSentinelChannel(pattern []byte) bool {
	return slices.ContainsFunc(sentinelChannels, func(channel string) bool {
		matched, _ := matchChannel(string(pattern), channel)
		return matched
	})
}

// A serverMode decides whether a connection is told that it has reached a Sentinel or a Redis server. It has reached a
// Sentinel once it has sent SENTINEL, for as long as it has sent nothing but commandsOfSentinels.
//
// StackExchange.Redis needs the distinction. On every connection it sends SENTINEL MASTERS and then INFO, and takes the
// server's type from redis_mode. It refuses a Sentinel that is not of the type "sentinel", and reads no data from a
// server that is. Only its data connections send CLIENT and CONFIG first.
type serverMode struct {
	usedAsRedis bool        // whether the connection has sent a command that is not in commandsOfSentinels
	isSentinel  atomic.Bool // INFO reads this field on another goroutine
}

// commandsOfSentinels lists the commands, besides SENTINEL, that do not end a connection's mode "sentinel".
var commandsOfSentinels = []string{"auth", "hello", "ping", "info", "role", "subscribe", "psubscribe", "unsubscribe",
	"punsubscribe"}

func (m *serverMode) String() string {
	if m.isSentinel.Load() {
		return "sentinel"
	}
	return "standalone"
}

// updateMode updates cc.mode for the command c, which the client has just sent.
func (cc *clientConn) updateMode(c *tableRow) {
	m := &cc.mode
	isFinal := m.usedAsRedis || !cc.s.sentinel.configured
	if isFinal || c == nil || slices.Contains(commandsOfSentinels, c.Name) {
		return
	}
	m.usedAsRedis = !strings.HasPrefix(c.Name, "sentinel|")
	if m.isSentinel.Load() == m.usedAsRedis {
		cc.conn.Drain() // An INFO earlier in the pipeline reports the earlier mode.
		m.isSentinel.Store(!m.usedAsRedis)
	}
}

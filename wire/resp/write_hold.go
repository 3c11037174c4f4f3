package resp

import "time"

// This file keeps other connections' writes from overtaking a SUBSCRIBE that is pipelined behind an UNSUBSCRIBE. Celery
// sends those two commands without waiting for the replies, and then starts the task whose result it awaits.
//
// The hub makes writes wait for a SUBSCRIBE in progress (hub.Hub.AwaitSubscriptions). But the SUBSCRIBE is not parsed
// while the UNSUBSCRIBE waits for its last messages. So the UNSUBSCRIBE starts a hold on writes, which ends when the
// connection has executed the changes of subscriptions that have arrived directly behind it.

// maxHeldCommands limits the commands that share one hold, so that a long pipeline does not stall writes.
const maxHeldCommands = 16

// A writeHold makes the writes of all connections wait.
type writeHold struct {
	release  func()
	timer    *time.Timer // calls release if the connection stalls
	commands int         // the number of commands that have been executed during the hold
}

// holdTimeout returns the longest duration of a hold. It leaves half of the timeout to the writes that wait.
func (s *Server) holdTimeout() time.Duration { return s.core.Limits().RequestTimeout / 2 }

// holdWrites starts a hold, unless the connection has one. It does nothing in a transaction, which may itself write.
func (cc *clientConn) holdWrites() {
	if cc.hold == nil && !cc.inExec() {
		only := ""
		if !cc.rights().Unrestricted() { // A restricted client must not delay other clients.
			only = cc.conn.Client().Name()
		}
		release := cc.s.hub.HoldWrites(only)
		cc.hold = &writeHold{release: release, timer: time.AfterFunc(cc.s.holdTimeout(), release)}
	}
}

// passHold passes the connection's hold on to its next command, or ends the hold if no command has arrived. buffered
// says whether the read buffer has input behind the command that has just been executed.
func (cc *clientConn) passHold(buffered bool) {
	cc.hold.commands++
	if cc.hold.commands == maxHeldCommands || !buffered && !cc.conn.ReadAhead() {
		cc.endHold()
	}
}

// endHold ends the connection's hold, if it has one.
func (cc *clientConn) endHold() {
	if h := cc.hold; h != nil {
		h.timer.Stop()
		h.release()
		cc.hold = nil
	}
}

// changesSubscriptions reports whether c is SUBSCRIBE, UNSUBSCRIBE, or a pattern or sharded form of them.
func (c *tableRow) changesSubscriptions() bool {
	return c.allowedWhileSubscribed && c.inCategory("pubsub")
}

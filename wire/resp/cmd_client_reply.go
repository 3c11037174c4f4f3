package resp

import (
	"github.com/distcache/distcache/wire/resp/internal/command"
	"github.com/distcache/distcache/wire/resp/internal/reply"
)

// This file implements CLIENT REPLY, with which a client turns off the replies to its commands. Pushes are still sent.
// The confirmations of SUBSCRIBE and UNSUBSCRIBE count as pushes, even in RESP2.

// A replyMode says which of a connection's next commands get a reply.
type replyMode uint8

const (
	replyOn   replyMode = iota // all commands get a reply
	replyOff                   // no command gets a reply
	replySkip                  // all commands except the next get a reply
)

// clientReply executes CLIENT REPLY ON|OFF|SKIP.
func (cc *clientConn) clientReply(args [][]byte) reply.Static {
	mode := replyOn
	switch {
	case command.ArgIs(args[2], "OFF"), command.ArgIs(args[2], "SKIP") && cc.replyMode == replyOff:
		mode = replyOff
	case command.ArgIs(args[2], "SKIP"):
		mode = replySkip
	case !command.ArgIs(args[2], "ON"):
		return reply.SyntaxError
	}
	if cc.inExec() { // Redis would omit elements of the reply to EXEC, which the client then cannot parse.
		return reply.Error("Command not allowed inside a transaction")
	}
	cc.replyMode, cc.silent = mode, mode != replyOn
	return reply.OK
}

// applyReplyMode decides whether the command that has just been parsed gets a reply.
func (cc *clientConn) applyReplyMode() {
	cc.silent = cc.replyMode != replyOn
	if cc.replyMode == replySkip {
		cc.replyMode = replyOn
	}
}

// confirmed returns confirmations as the reply to the current command, which has changed subscriptions. That reply is
// sent even if replies are turned off.
func (cc *clientConn) confirmed(confirmations []byte) reply.Static {
	if !cc.inExec() {
		cc.silent = false
	}
	return reply.Static(confirmations)
}

// appendConfirmations appends the confirmations of the subscriptions that t has changed. They replace the reply to EXEC
// if replies are turned off. t may be nil.
func (t *transaction) appendConfirmations(dst []byte) []byte {
	if t == nil || !t.subscribes {
		return dst
	}
	for i := range t.steps {
		if st := &t.steps[i]; st.changesSubscriptions() && st.Static[0] != '-' {
			dst = append(dst, st.Static...)
		}
	}
	return dst
}

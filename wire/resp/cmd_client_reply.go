package resp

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
func (cc *clientConn) clientReply(args [][]byte) Static {
	mode := replyOn
	switch {
	case ArgIs(args[2], "OFF"), ArgIs(args[2], "SKIP") && cc.replyMode == replyOff:
		mode = replyOff
	case ArgIs(args[2], "SKIP"):
		mode = replySkip
	case !ArgIs(args[2], "ON"):
		return SyntaxError
	}
	if cc.inExec() { // Redis would omit elements of the reply to EXEC, which the client then cannot parse.
		return Error("Command not allowed inside a transaction")
	}
	cc.replyMode, cc.silent = mode, mode != replyOn
	return OK
}

// applyReplyMode decides whether the command that has just been parsed gets a reply.
func (cc *clientConn) applyReplyMode() {
	if cc.silent = cc.replyMode != replyOn; cc.replyMode == replySkip {
		cc.replyMode = replyOn
	}
}

// confirmed returns confirmations as the reply to the current command, which has changed subscriptions. That reply is
// sent even if replies are turned off.
func (cc *clientConn) confirmed(confirmations []byte) Static {
	if !cc.inExec() {
		cc.silent = false
	}
	return Static(confirmations)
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

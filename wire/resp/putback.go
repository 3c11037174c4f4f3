package resp

import (
	"context"
	"time"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp/internal/command"
)

// This file pushes popped elements back if their client has disconnected while the pop was being committed. That is
// likely in an outage, because workers such as Sidekiq give up on a late reply. BLMOVE, BRPOPLPUSH and XREADGROUP do
// not need this: they leave the element in the destination list or among the pending entries.

// maxOrphanWait is for how long the server works on a pop after its client has disconnected. It equals the time after
// which the cluster forgets an idle client session.
const maxOrphanWait = 10 * time.Minute

// removesElements reports whether the command's reply is the only copy of the elements that it takes.
func (w *blockedCall) removesElements() bool {
	return w.command.Blocks != command.BlockOption && w.command.Keys != command.TwoKeys
}

// putBack undoes the pop whose reply is in w.Out. It waits through an outage like the pop itself.
func (w *blockedCall) putBack() {
	args := w.UndoCommand()
	undo := w.subcall(w.s.table[string(args[0])], args)
	defer undo.Free()
	began, timeout := time.Now(), w.s.core.Limits().RequestTimeout
	keepTrying := func() bool { return time.Since(began) < maxOrphanWait && !isClosed(w.client.conn.Stopping()) }
	undo.wait.resend = w.s.resendWhile(keepTrying)
	for {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		undo.Do(ctx)
		cancel()
		if !undo.NotExecuted() || !keepTrying() {
			break
		}
		select {
		case <-w.s.monitor.watch().done:
		case <-w.client.conn.Stopping():
		case <-time.After(maxOrphanWait - time.Since(began)):
		}
	}
	if undo.err != nil || undo.Outcome == wire.DataRange {
		w.s.refusalLog.WarnOf("put back", "elements may be lost: they were popped for a client that has disconnected, "+
			"and could not be put back", "command", w.command.Name)
	}
}

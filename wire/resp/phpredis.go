package resp

import (
	"bytes"
	"fmt"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/engine/keyspace"
	"github.com/distcache/distcache/wire"
)

// This file holds the only behavior that depends on a guess about the client's library. It shapes failures for
// php-redis, and never changes the bytes of a healthy reply.
//
// Redis hardly ever fails EXEC or SCAN as a whole, so php-redis does not expect an error there. It reports a false
// success, or gives later replies to the wrong commands. No plain reply suits both php-redis and the other libraries.
//
// These are the defects of php-redis 5 and 6. Each shape can go when no version that is in use has its defect.
//
//  1. A pipelined EXEC: it takes an error for an empty array, and throws nothing. The shape is longQueued, or
//     appendErrorAsArray if it is too late for that.
//  2. Any other EXEC: after an error, version 5 hangs and then continues in database 0, and version 6 returns false.
//     The shape is appendCutArray.
//  3. SCAN, HSCAN, SSCAN and ZSCAN: after an error it returns false, as at the end of a scan, and version 5 leaves the
//     error unread. So the connection closes instead.
//  4. A wait in an outage: it keeps its connection after a script has timed out, and gives the late reply to the next
//     command. So the wait ends after maxPHPWait.
//
// Predis, hiredis, Perl's Redis, Redisson and older versions of Jedis, Lettuce, redis-py and node-redis look the same,
// so each shape must be a failure for them too. All other clients get a plain error, because the shapes would cost them
// the error's code, or stall the other users of a shared connection.

const (
	// maxPHPWait ends a command's wait for the store before PHP's default_socket_timeout of 60 s.
	maxPHPWait = 50 * time.Second
	// phpCloseDelay is the least time between a SCAN and the end of its connection. If php-redis finds its connection
	// closed before it has begun to read, it reconnects, and waits for the reply on the new connection.
	phpCloseDelay = 100 * time.Millisecond

	// php-redis reads at most this many bytes of a line, and takes the rest for the next line.
	phpMaxStatus     = 4094
	phpMaxExecHeader = 253 // the limit for the first line of the reply to a pipelined EXEC

	// maxCutArray limits the number of elements of appendCutArray. php-redis throws after a longer transaction too.
	maxCutArray = 1 << 14

	phpExec = "*1\r\n$4\r\nEXEC\r\n"
)

// phpHabits is what a command's failure shape depends on.
type phpHabits struct {
	// mayBePHP is true if php-redis may have sent the command. That library speaks only RESP2, sends arrays, writes
	// names in capitals, and so far sends no CLIENT SETINFO.
	mayBePHP bool
	// pipelined is true if the client has sent a command since MULTI without waiting for the previous reply.
	pipelined bool
	// owesQueued is true if the latest QUEUED has been held back, because the EXEC behind it had already arrived.
	owesQueued bool
	queued     int32 // the number of commands that have been queued since MULTI, up to maxCutArray
}

// A phpObserver tracks the phpHabits of a connection's current command.
type phpObserver struct {
	phpHabits
	hasFollower bool // whether more input had arrived behind the command
	execFollows bool // whether that input begins with EXEC
}

// observePHP updates cc.php for the command with the given name. encoded is the command as it has arrived, and rest is
// the input behind it.
func (cc *clientConn) observePHP(name, encoded, rest []byte) {
	p := &cc.php
	isCapital := len(name) > 0 && 'A' <= name[0] && name[0] <= 'Z'
	hasOtherName := cc.library != "" && !strings.HasPrefix(cc.library, "php")
	p.mayBePHP = isCapital && encoded[0] == '*' && !cc.RESP3 && !hasOtherName
	if cc.queue == nil {
		p.pipelined, p.queued = false, 0
	}
	p.pipelined = p.pipelined || p.hasFollower
	p.hasFollower = len(rest) > 0
	p.execFollows = cc.queue != nil && bytes.HasPrefix(rest, []byte(phpExec))
}

// take returns the habits for the reply to the current command, which then owes the QUEUED that was held back.
func (p *phpObserver) take() phpHabits {
	habits := p.phpHabits
	p.owesQueued = false
	return habits
}

// replyQueued replies QUEUED, or leaves that to the reply to the next command, if that is EXEC; see longQueued.
func (cc *clientConn) replyQueued() {
	p := &cc.php
	p.queued = min(p.queued+1, maxCutArray)
	if p.mayBePHP && p.execFollows && !cc.silent {
		p.owesQueued = true
		return
	}
	cc.send(queuedReply, 0)
}

// sendOwedQueued sends the QUEUED that has been held back, if any.
func (cc *clientConn) sendOwedQueued() {
	if cc.php.owesQueued {
		cc.php.owesQueued = false
		cc.conn.Answer(queuedReply)
	}
}

// limitWait returns for how long a command may wait for the store, if the server's settings allow limit.
func (p phpHabits) limitWait(limit time.Duration) time.Duration {
	if p.mayBePHP {
		return min(limit, maxPHPWait)
	}
	return limit
}

// longQueued is the last QUEUED of a pipelined transaction that has failed. It is one valid status line, and the error
// behind it is unchanged. php-redis takes the end of the line for the header of an array, and throws the error as that
// array's element.
var longQueued = fmt.Sprintf("%-*s*1\r\n", phpMaxStatus, "+QUEUED")

// appendOwedQueued appends the QUEUED that precedes the reply to an EXEC, if it has been held back.
func (p phpHabits) appendOwedQueued(dst []byte, failed bool) []byte {
	switch {
	case !p.owesQueued:
		return dst
	case failed:
		return append(dst, longQueued...)
	}
	return append(dst, queuedReply...)
}

// shapeFailure gives dst[from:], the error reply to c, the shape that php-redis understands. err is the cause.
func (c *call) shapeFailure(dst []byte, from int, err error) []byte {
	// Libraries resend a SCAN until it gets a reply, so it must get every error that would recur.
	isTransient := err == wire.Disconnected || err == keyspace.ErrNotExecuted || err == budget.ErrBusy
	isScan := strings.HasSuffix(c.command.Name, "scan")
	switch {
	case c.transaction != nil:
		return c.php.shapeFailedExec(c.client, dst, from)
	case c.php.mayBePHP && isScan && isTransient && c.client.hangUpForPHP(dst[from:]):
		c.client.conn.DelayClose(phpCloseDelay)
		return dst[:from] // Not even a header: node-redis 4 would remember it on its next connection.
	}
	return dst
}

// shapeFailedExec gives dst[from:], the error reply to an EXEC of cc, the shape that php-redis understands. A pipelined
// EXEC keeps its connection, because libraries would resend the whole transaction, and might apply it twice.
func (p phpHabits) shapeFailedExec(cc *clientConn, dst []byte, from int) []byte {
	if !p.mayBePHP || p.owesQueued {
		return dst
	}
	failure := strings.TrimSuffix(string(dst[from:]), "\r\n")
	switch {
	case p.pipelined:
		return appendErrorAsArray(dst[:from], failure)
	case cc.hangUpForPHP(dst[from:]):
		return appendCutArray(dst[:from], failure, int(p.queued))
	}
	return dst
}

// appendErrorAsArray appends the error line failure for a pipelined EXEC that has arrived too late for longQueued, for
// example in another TLS record. The result is one valid error line, but it begins with "1" instead of the code.
// php-redis takes that for the length of an array, and throws the end of the line as the array's element.
func appendErrorAsArray(dst []byte, failure string) []byte {
	return fmt.Appendf(dst, "%-*.*s%s\r\n", phpMaxExecHeader, phpMaxExecHeader, "-1 "+failure[1:], failure)
}

// appendCutArray appends what looks like an array with the error line failure for each of n commands, from a server
// that died before the end of the array. php-redis throws those errors, and reconnects for its next command.
//
// php-redis 5 continues in database 0 if it lacks a line, or overlooks the end of the connection, so only the last line
// is unfinished. The other lines end without a carriage return, and the header announces one more element, so that no
// other library takes the array for a result. With a valid header, Lettuce would accept the array.
func appendCutArray(dst []byte, failure string, n int) []byte {
	n = max(n, 1)
	dst = fmt.Appendf(dst, "*%d", n+1)
	for range n {
		dst = append(append(dst, " \n"...), failure...)
	}
	return append(dst, "  "...) // php-redis drops the last two bytes of each line.
}

// hangUpForPHP closes the connection after the reply that is being encoded, and logs the code of the error reply
// failure, which the client may not learn. It does nothing and returns false if the client has sent further commands,
// which php-redis would not.
func (cc *clientConn) hangUpForPHP(failure []byte) bool {
	if !cc.conn.IsOnlyRequest() {
		return false
	}
	code := codeOf(failure)
	cc.s.refusalLog.WarnOf(code, "closing a Redis connection, because its client may be php-redis, which overlooks "+
		"an error in reply to EXEC or SCAN", "code", code)
	cc.conn.HangUpInstead()
	return true
}

// A refusedExec is the error reply to an EXEC that is not executed, although all of its commands got QUEUED.
type refusedExec struct {
	client  *clientConn
	php     phpHabits
	failure string
}

// AppendAnswer implements [serve.Answer].
func (r refusedExec) AppendAnswer(dst []byte) []byte {
	dst = r.php.appendOwedQueued(dst, true)
	return r.php.shapeFailedExec(r.client, append(dst, r.failure...), len(dst))
}

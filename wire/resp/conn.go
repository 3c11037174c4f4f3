package resp

import (
	"cmp"
	"errors"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/core/serve"
	"github.com/distcache/distcache/wire/store"
)

// A session reads the commands of one connection.
type clientConn struct {
	s    *Server
	conn *serve.Conn
	in   parser
	clientInfo

	current call // the command that is being taken

	drainFirst   bool // the last command must end before others begin
	queue        *queue
	watched      map[store.Name]uint64 // the versions that records had when they were watched
	watchPending bool                  // the store has not answered a WATCH
	txMemory     budget.Lease          // on the Requests pool, for queue and watched
	closeErr     error                 // the connection ends, and why
}

func (s *Server) newSession(c *serve.Conn) *clientConn {
	n := &clientConn{s: s, conn: c, in: parser{maxValue: s.cfg.MaxValue, needsAuth: s.cfg.Password != ""}}
	n.opened, n.user = time.Now(), s.users.defaultUser
	n.txMemory = c.Budget().Requests.Lease()
	n.lastActive.Store(n.opened.UnixMilli())
	s.clients.add(n)
	return n
}

// Next implements [serve.Session].
func (cc *clientConn) Next(b []byte) (taken int, err error) {
	if cc.closeErr != nil {
		return 0, cc.closeErr
	}
	if cc.drainFirst {
		cc.conn.Drain()
		cc.drainFirst = false
	}
	taken, args, err := cc.in.next(b)
	if broken, is := err.(protocolError); is {
		cc.reply(errorReply("Protocol error: " + broken.text + broken.detail))
	}
	switch {
	case err == errLarge:
		cc.refuse(tooLarge)
	case err == errLong:
		cc.refuse(tooLong)
	case err != nil:
		cc.closeErr = err
	case len(args) > 0:
		cc.handleCommand(args)
	case taken == 0 && cc.conn.Starved():
		var skipped bool
		if taken, skipped = cc.in.skip(); skipped {
			cc.refuse(memoryBusy)
		}
	}
	if cc.closeErr != nil {
		return 0, cc.closeErr
	}
	return taken, nil
}

// Ended implements [serve.Ender].
func (cc *clientConn) Ended() {
	cc.endTransaction()
	cc.s.clients.remove(cc)
}

// refuse answers a command that is not carried out. Nor is the transaction then that it belongs to.
func (cc *clientConn) refuse(w staticReply) {
	if cc.queue != nil {
		cc.queue.refused, cc.queue.commands, cc.watched = true, nil, nil
		cc.txMemory.Release() // so that other transactions can complete
	}
	cc.reply(w)
}

// answer answers a command that has nothing to do with records, or is refused.
func (cc *clientConn) reply(w staticReply) { cc.replyPrepaid(w, 0) }

// replyPrepaid is answer for a reply that has prepaid bytes of the Work pool.
func (cc *clientConn) replyPrepaid(w staticReply, prepaid int) {
	if w[0] == '-' {
		cc.s.errors.add(codeOf([]byte(w)))
	}
	cc.conn.AnswerPrepaid(w, prepaid)
}

const noAuth = staticReply("-NOAUTH Authentication required.\r\n")

// take carries out a command, or queues it.
func (cc *clientConn) handleCommand(args [][]byte) {
	rights := cc.user.perms.Load()
	if rights == nil { // the user is gone
		cc.closeErr = io.EOF
		return
	}
	c, refused := cc.s.find(args)
	cc.lastCommand.Store(c)
	cc.lastActive.Store(cc.conn.Arrival().UnixMilli())
	if refused == "" && cc.in.needsAuth && !c.allowedBeforeAuth {
		refused = noAuth
	}
	if refused == "" {
		refused = cc.s.busy(c)
	}
	if refused == "" {
		refused = rights.check(c, args)
	}
	if refused == "" {
		refused = cc.checkWritable(c)
	}
	if refused != "" && c != nil {
		c.stats.refused.Add(1)
	}
	switch {
	case c == nil && (is(args[0], "POST") || is(args[0], "HOST:")):
		// A browser that was lured here sends an HTTP request, and commands in its body.
		cc.closeErr = wrongProtocol("HTTP")
	case refused != "" && c != nil && c.name == "exec":
		cc.endTransaction()
		cc.reply(aborted + " because of: " + staticReply(strings.TrimPrefix(string(refused[1:]), "ERR ")))
	case refused != "":
		cc.refuse(refused)
	case cc.queue != nil && !c.immediate:
		cc.enqueue(c, args)
	default:
		cc.execute(c, args)
	}
}

// unfit is [Server.unfit], which refuses EXEC if it refuses one of the commands, or if the user has lost the right to
// one.
func (cc *clientConn) checkWritable(c *command) (refused staticReply) {
	if c.name != "exec" || cc.queue == nil {
		return cc.s.checkWritable(c)
	}
	for _, q := range cc.queue.commands {
		refused = cmp.Or(refused, cc.user.check(q.command, q.args), cc.s.checkWritable(q.command))
	}
	return refused
}

func (cc *clientConn) execute(c *command, args [][]byte) {
	if c.run != nil && strings.Contains(c.name, "|") {
		cc.conn.Drain() // SCRIPT FLUSH, CONFIG SET and the like must not affect earlier commands.
	}
	memory := cc.conn.Budget()
	if c.do == nil {
		if taken, ok := cc.admit(memory.Work, c.runCost(cc.s, args)); ok {
			cc.replyPrepaid(c.run(cc, args), taken)
		}
		return
	}
	taken, ok := cc.admit(memory.Requests, 2*sizeOf(args)+argumentCost*len(args))
	if !ok {
		return
	}
	if cc.current.requestBytes = taken; c.run != nil {
		if answer := c.run(cc, args); answer != "" {
			cc.reply(answer)
			memory.Requests.Give(cc.current.requestBytes)
			cc.current = call{}
			return
		}
	}
	cc.dispatch(c, args)
}

func (cc *clientConn) quit([][]byte) staticReply {
	cc.closeErr = io.EOF
	return ok
}

// reset makes the connection a new one.
func (cc *clientConn) reset([][]byte) staticReply {
	cc.endTransaction()
	cc.s.clients.withLock(func() { cc.dialect, cc.name, cc.db, cc.user = dialect{}, "", 0, cc.s.users.defaultUser })
	cc.in.needsAuth = cc.s.cfg.Password != ""
	return "+RESET\r\n"
}

// ping carries out PING, with which load balancers and pools of connections find out whether a server is of any use.
func (cc *clientConn) ping(args [][]byte) staticReply {
	switch err := store.Ready(cc.s.cfg.Store); {
	case len(args) > 2:
		return wrongArity("ping")
	case errors.Is(err, store.ErrBehind):
		return codedError("LOADING", err.Error())
	case err != nil:
		return codedError("MASTERDOWN", err.Error())
	case len(args) == 2:
		return staticReply(appendBulk(nil, args[1]))
	}
	return "+PONG\r\n"
}

func (cc *clientConn) echo(args [][]byte) staticReply { return staticReply(appendBulk(nil, args[1])) }

// role carries out ROLE, which says what INFO says of that.
func (cc *clientConn) role([][]byte) staticReply {
	if store.Ready(cc.s.cfg.Store) != nil {
		return "*5\r\n$5\r\nslave\r\n$0\r\n\r\n:0\r\n$7\r\nconnect\r\n:-1\r\n"
	}
	return "*3\r\n$6\r\nmaster\r\n:0\r\n*0\r\n"
}

// now carries out TIME.
func serverTime(*clientConn, [][]byte) staticReply {
	t := time.Now()
	all := appendBulk(appendHeader(nil, '*', 2), strconv.FormatInt(t.Unix(), 10))
	return staticReply(appendBulk(all, strconv.Itoa(t.Nanosecond()/1000)))
}

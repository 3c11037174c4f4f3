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
type session struct {
	s    *Server
	conn *serve.Conn
	in   input
	client

	now call // the command that is being taken

	alone   bool // the last command must end before others begin
	queue   *queue
	watched map[store.Name]uint64 // the versions that records had when they were watched
	unsure  bool                  // the store has not answered a WATCH
	held    budget.Lease          // on the Requests pool, for queue and watched
	ended   error                 // the connection ends, and why
}

func (s *Server) newSession(c *serve.Conn) *session {
	n := &session{s: s, conn: c, in: input{maxValue: s.cfg.MaxValue, stranger: s.cfg.Password != ""}}
	n.opened, n.user = time.Now(), s.users.first
	n.held = c.Budget().Requests.Lease()
	n.asked.Store(n.opened.UnixMilli())
	s.clients.add(n)
	return n
}

// Next implements [serve.Session].
func (n *session) Next(b []byte) (taken int, err error) {
	if n.ended != nil {
		return 0, n.ended
	}
	if n.alone {
		n.conn.Drain()
		n.alone = false
	}
	taken, args, err := n.in.next(b)
	if broken, is := err.(protocolError); is {
		n.answer(refusal("Protocol error: " + broken.text + broken.detail))
	}
	switch {
	case err == errLarge:
		n.refuse(tooLarge)
	case err == errLong:
		n.refuse(tooLong)
	case err != nil:
		n.ended = err
	case len(args) > 0:
		n.take(args)
	case taken == 0 && n.conn.Starved():
		var skipped bool
		if taken, skipped = n.in.skip(); skipped {
			n.refuse(memoryBusy)
		}
	}
	if n.ended != nil {
		return 0, n.ended
	}
	return taken, nil
}

// Ended implements [serve.Ender].
func (n *session) Ended() {
	n.endTransaction()
	n.s.clients.remove(n)
}

// refuse answers a command that is not carried out. Nor is the transaction then that it belongs to.
func (n *session) refuse(w words) {
	if n.queue != nil {
		n.queue.refused, n.queue.commands, n.watched = true, nil, nil
		n.held.Release() // so that other transactions can complete
	}
	n.answer(w)
}

// answer answers a command that has nothing to do with records, or is refused.
func (n *session) answer(w words) { n.answerPrepaid(w, 0) }

// answerPrepaid is answer for a reply that has prepaid bytes of the Work pool.
func (n *session) answerPrepaid(w words, prepaid int) {
	if w[0] == '-' {
		n.s.errors.add(codeOf([]byte(w)))
	}
	n.conn.AnswerPrepaid(w, prepaid)
}

const noAuth = words("-NOAUTH Authentication required.\r\n")

// take carries out a command, or queues it.
func (n *session) take(args [][]byte) {
	rights := n.user.rights.Load()
	if rights == nil { // the user is gone
		n.ended = io.EOF
		return
	}
	c, refused := n.s.find(args)
	n.last.Store(c)
	n.asked.Store(n.conn.Arrival().UnixMilli())
	if refused == "" && n.in.stranger && !c.early {
		refused = noAuth
	}
	if refused == "" {
		refused = n.s.busy(c)
	}
	if refused == "" {
		refused = rights.forbid(c, args)
	}
	if refused == "" {
		refused = n.unfit(c)
	}
	if refused != "" && c != nil {
		c.stats.refused.Add(1)
	}
	switch {
	case c == nil && (is(args[0], "POST") || is(args[0], "HOST:")):
		// A browser that was lured here sends an HTTP request, and commands in its body.
		n.ended = foreign("HTTP")
	case refused != "" && c != nil && c.name == "exec":
		n.endTransaction()
		n.answer(aborted + " because of: " + words(strings.TrimPrefix(string(refused[1:]), "ERR ")))
	case refused != "":
		n.refuse(refused)
	case n.queue != nil && !c.direct:
		n.enqueue(c, args)
	default:
		n.carryOut(c, args)
	}
}

// unfit is [Server.unfit], which refuses EXEC if it refuses one of the commands, or if the user has lost the right to
// one.
func (n *session) unfit(c *command) (refused words) {
	if c.name != "exec" || n.queue == nil {
		return n.s.unfit(c)
	}
	for _, q := range n.queue.commands {
		refused = cmp.Or(refused, n.user.forbid(q.command, q.args), n.s.unfit(q.command))
	}
	return refused
}

func (n *session) carryOut(c *command, args [][]byte) {
	if c.run != nil && strings.Contains(c.name, "|") {
		n.conn.Drain() // SCRIPT FLUSH, CONFIG SET and the like must not affect earlier commands.
	}
	memory := n.conn.Budget()
	if c.do == nil {
		if taken, ok := n.admit(memory.Work, c.runCost(n.s, args)); ok {
			n.answerPrepaid(c.run(n, args), taken)
		}
		return
	}
	taken, ok := n.admit(memory.Requests, 2*sizeOf(args)+argumentCost*len(args))
	if !ok {
		return
	}
	if n.now.room = taken; c.run != nil {
		if answer := c.run(n, args); answer != "" {
			n.answer(answer)
			memory.Requests.Give(n.now.room)
			n.now = call{}
			return
		}
	}
	n.begin(c, args)
}

func (n *session) quit([][]byte) words {
	n.ended = io.EOF
	return ok
}

// reset makes the connection a new one.
func (n *session) reset([][]byte) words {
	n.endTransaction()
	n.s.clients.change(func() { n.dialect, n.name, n.db, n.user = dialect{}, "", 0, n.s.users.first })
	n.in.stranger = n.s.cfg.Password != ""
	return "+RESET\r\n"
}

// ping carries out PING, with which load balancers and pools of connections find out whether a server is of any use.
func (n *session) ping(args [][]byte) words {
	switch err := store.Ready(n.s.cfg.Store); {
	case len(args) > 2:
		return wrongNumber("ping")
	case errors.Is(err, store.ErrBehind):
		return failure("LOADING", err.Error())
	case err != nil:
		return failure("MASTERDOWN", err.Error())
	case len(args) == 2:
		return words(appendBulk(nil, args[1]))
	}
	return "+PONG\r\n"
}

func (n *session) echo(args [][]byte) words { return words(appendBulk(nil, args[1])) }

// role carries out ROLE, which says what INFO says of that.
func (n *session) role([][]byte) words {
	if store.Ready(n.s.cfg.Store) != nil {
		return "*5\r\n$5\r\nslave\r\n$0\r\n\r\n:0\r\n$7\r\nconnect\r\n:-1\r\n"
	}
	return "*3\r\n$6\r\nmaster\r\n:0\r\n*0\r\n"
}

// now carries out TIME.
func now(*session, [][]byte) words {
	t := time.Now()
	all := appendBulk(appendHead(nil, '*', 2), strconv.FormatInt(t.Unix(), 10))
	return words(appendBulk(all, strconv.Itoa(t.Nanosecond()/1000)))
}

package resp

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A client is what others may know of a connection. Its session reads it at any time, and changes it by a
// [clients.change].
type client struct {
	id     int64
	opened time.Time
	dialect
	name, library, version string // what the client says of itself
	db                     uint8
	user                   *user

	last  atomic.Pointer[command]
	asked atomic.Int64 // when, as a unix time in ms
}

// clients are those of a server.
type clients struct {
	mu   sync.Mutex
	last int64 // id
	all  map[int64]*session
}

func (all *clients) add(n *session) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.all == nil {
		all.all = make(map[int64]*session)
	}
	all.last++
	n.id = all.last
	all.all[n.id] = n
}

func (all *clients) remove(n *session) { all.change(func() { delete(all.all, n.id) }) }

func (all *clients) change(f func()) {
	all.mu.Lock()
	defer all.mu.Unlock()
	f()
}

// clientParts are those of CLIENT.
var clientParts = partsOf("client",
	&command{name: "setname", arity: 3, run: func(n *session, args [][]byte) words { return n.set(&n.name, args[2]) }},
	&command{name: "setinfo", arity: 4, run: (*session).setInfo},
	&command{name: "unblock", arity: -3, in: "admin dangerous", run: (*session).unblock},
	&command{name: "getname", arity: 2, run: func(n *session, _ [][]byte) words {
		if n.name == "" {
			return words(n.appendNull(nil))
		}
		return words(appendBulk(nil, n.name))
	}},
	&command{name: "no-evict", arity: 3, in: "admin dangerous", run: func(_ *session, args [][]byte) words {
		if !is(args[2], "ON") && !is(args[2], "OFF") {
			return syntaxError
		}
		return ok // no client is cut off for the memory that it takes
	}},
	&command{name: "id", arity: 2, run: func(n *session, _ [][]byte) words {
		return words(appendHead(nil, ':', n.id))
	}},
	&command{name: "info", arity: 2, run: func(n *session, _ [][]byte) words { return n.tellOf(n) }},
	&command{name: "list", arity: -2, in: "admin dangerous", run: (*session).clientList,
		scratch: func(s *Server, _ [][]byte) int { return clientLineCost * int(s.Server.Stats().Connections) }})

// clientLineCost is the memory for the copies of one line of CLIENT LIST.
const clientLineCost = 2 << 10

const maxName = 250 // bytes of what a client says of itself

// set sets what a client says of itself.
func (n *session) set(to *string, name []byte) words {
	for _, c := range name {
		if c < '!' || c > '~' {
			return "-ERR Client names cannot contain spaces, newlines or special characters.\r\n"
		}
	}
	if len(name) > maxName {
		return refusal("a client's name has up to 250 bytes here")
	}
	n.s.clients.change(func() { *to = string(name) })
	return ok
}

// setInfo carries out CLIENT SETINFO.
func (n *session) setInfo(args [][]byte) words {
	var to *string
	switch {
	case is(args[2], "lib-name"):
		to = &n.library
	case is(args[2], "lib-ver"):
		to = &n.version
	default:
		return refusal("Unrecognized option '" + string(args[2]) + "'")
	}
	return n.set(to, args[3])
}

// clientList carries out CLIENT LIST [TYPE TYPE | ID ID...]. All clients are of the type normal.
func (n *session) clientList(args [][]byte) words {
	known := &n.s.clients
	switch {
	case len(args) == 4 && is(args[2], "TYPE"):
		switch {
		case is(args[3], "normal"):
		case is(args[3], "master"), is(args[3], "replica"), is(args[3], "slave"), is(args[3], "pubsub"):
			return n.tellOf()
		default:
			return refusal("Unknown client type '" + string(args[3]) + "'")
		}
	case len(args) > 3 && is(args[2], "ID"):
		var some []*session
		told := make(map[int64]bool) // each once: thousands of lines would hold up all clients
		for _, arg := range args[3:] {
			id, isNumber := integer(arg)
			if !isNumber {
				return "-ERR Invalid client ID\r\n"
			}
			known.change(func() {
				if c := known.all[id]; c != nil && !told[id] {
					some, told[id] = append(some, c), true
				}
			})
		}
		return n.tellOf(some...)
	case len(args) > 2:
		return syntaxError
	}
	var all []*session
	known.change(func() {
		for _, id := range slices.Sorted(maps.Keys(known.all)) {
			all = append(all, known.all[id])
		}
	})
	return n.tellOf(all...)
}

// tellOf has a line for each client. Libraries want all of Redis' fields. Those about memory are 0 here.
func (n *session) tellOf(all ...*session) words {
	var lines []byte
	n.s.clients.change(func() {
		for _, c := range all {
			client, own := c.conn.Addrs()
			last := "NULL"
			if l := c.last.Load(); l != nil {
				last = l.name
			}
			idle := max(0, time.Now().UnixMilli()-c.asked.Load()) / second
			lines = fmt.Appendf(lines, "id=%d addr=%s laddr=%s fd=-1 name=%s age=%d idle=%d flags=N db=%d sub=0 "+
				"psub=0 ssub=0 multi=-1 qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=0 rbs=0 rbp=0 obl=0 oll=0 omem=0 "+
				"tot-mem=0 events=r cmd=%s user=%s redir=-1 resp=%d lib-name=%s lib-ver=%s\n",
				c.id, client, own, c.name, time.Since(c.opened)/time.Second, idle, c.db, last, c.user.name,
				c.protocol(), c.library, c.version)
		}
	})
	return words(n.appendText(nil, string(lines)))
}

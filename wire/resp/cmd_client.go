package resp

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A clientInfo holds the details of a connection that other clients can see, for example with CLIENT LIST. The
// connection itself may read the fields without locking. It must use clientRegistry.withLock to change the non-atomic
// fields.
type clientInfo struct {
	id     int64
	opened time.Time
	dialect
	name, library, version string // set by CLIENT SETNAME and CLIENT SETINFO
	db                     uint8
	user                   *user

	lastCommand atomic.Pointer[command]
	lastActive  atomic.Int64 // arrival of the latest command, in Unix milliseconds
}

// A clientRegistry tracks a server's open connections by client ID.
type clientRegistry struct {
	mu     sync.Mutex
	lastID int64 // most recently assigned client ID
	byID   map[int64]*clientConn
}

func (r *clientRegistry) add(n *clientConn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byID == nil {
		r.byID = make(map[int64]*clientConn)
	}
	r.lastID++
	n.id = r.lastID
	r.byID[n.id] = n
}

func (r *clientRegistry) remove(n *clientConn) { r.withLock(func() { delete(r.byID, n.id) }) }

func (r *clientRegistry) withLock(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

// clientSubcommands holds the subcommands of CLIENT.
var clientSubcommands = newSubcommands("client",
	&command{name: "setname", arity: 3, run: func(n *clientConn, args [][]byte) staticReply {
		return n.setAttribute(&n.name, args[2])
	}},
	&command{name: "setinfo", arity: 4, run: (*clientConn).setInfo},
	&command{name: "unblock", arity: -3, acl: "admin dangerous", run: (*clientConn).unblock},
	&command{name: "getname", arity: 2, run: func(n *clientConn, _ [][]byte) staticReply {
		if n.name == "" {
			return staticReply(n.appendNull(nil))
		}
		return staticReply(appendBulk(nil, n.name))
	}},
	&command{name: "no-evict", arity: 3, acl: "admin dangerous", run: func(_ *clientConn, args [][]byte) staticReply {
		if !is(args[2], "ON") && !is(args[2], "OFF") {
			return syntaxError
		}
		return ok // CLIENT NO-EVICT does nothing, because this server has no client eviction.
	}},
	&command{name: "id", arity: 2, run: func(n *clientConn, _ [][]byte) staticReply {
		return staticReply(appendHeader(nil, ':', n.id))
	}},
	&command{name: "info", arity: 2, run: func(n *clientConn, _ [][]byte) staticReply { return n.describeClients(n) }},
	&command{name: "list", arity: -2, acl: "admin dangerous", run: (*clientConn).clientList,
		scratch: func(s *Server, _ [][]byte) int { return clientLineCost * int(s.Server.Stats().Connections) }})

// clientLineCost is the memory in bytes reserved for each line of a CLIENT LIST reply, including its copies.
const clientLineCost = 2 << 10

const maxName = 250 // maximum bytes in a client name, library name or library version

// setAttribute validates name and stores it in *to, which is the connection's client name, library name or library
// version.
func (cc *clientConn) setAttribute(to *string, name []byte) staticReply {
	for _, c := range name {
		if c < '!' || c > '~' {
			return "-ERR Client names cannot contain spaces, newlines or special characters.\r\n"
		}
	}
	if len(name) > maxName {
		return codedError(codeLimit, "a client's name has up to 250 bytes here")
	}
	cc.s.clients.withLock(func() { *to = string(name) })
	return ok
}

// setInfo executes CLIENT SETINFO LIB-NAME|LIB-VER value.
func (cc *clientConn) setInfo(args [][]byte) staticReply {
	var to *string
	switch {
	case is(args[2], "lib-name"):
		to = &cc.library
	case is(args[2], "lib-ver"):
		to = &cc.version
	default:
		return errorReply("Unrecognized option '" + string(args[2]) + "'")
	}
	return cc.setAttribute(to, args[3])
}

// clientList executes CLIENT LIST [TYPE type | ID id ...]. Every client has the type "normal".
func (cc *clientConn) clientList(args [][]byte) staticReply {
	known := &cc.s.clients
	switch {
	case len(args) == 4 && is(args[2], "TYPE"):
		switch {
		case is(args[3], "normal"):
		case is(args[3], "master"), is(args[3], "replica"), is(args[3], "slave"), is(args[3], "pubsub"):
			return cc.describeClients()
		default:
			return errorReply("Unknown client type '" + string(args[3]) + "'")
		}
	case len(args) > 3 && is(args[2], "ID"):
		var some []*clientConn
		// List each client only once, even if its ID is repeated. The reply is built under a global lock, so listing
		// thousands of duplicates would stall all clients.
		told := make(map[int64]bool)
		for _, arg := range args[3:] {
			id, isNumber := integer(arg)
			if !isNumber {
				return "-ERR Invalid client ID\r\n"
			}
			known.withLock(func() {
				if c := known.byID[id]; c != nil && !told[id] {
					some, told[id] = append(some, c), true
				}
			})
		}
		return cc.describeClients(some...)
	case len(args) > 2:
		return syntaxError
	}
	var all []*clientConn
	known.withLock(func() {
		for _, id := range slices.Sorted(maps.Keys(known.byID)) {
			all = append(all, known.byID[id])
		}
	})
	return cc.describeClients(all...)
}

// describeClients returns the CLIENT LIST reply for the given connections, one line each. Client libraries expect all
// of Redis's fields, so the memory fields are present but always 0.
func (cc *clientConn) describeClients(all ...*clientConn) staticReply {
	var lines []byte
	cc.s.clients.withLock(func() {
		for _, c := range all {
			client, own := c.conn.Addrs()
			last := "NULL"
			if l := c.lastCommand.Load(); l != nil {
				last = l.name
			}
			idle := max(0, time.Now().UnixMilli()-c.lastActive.Load()) / second
			lines = fmt.Appendf(lines, "id=%d addr=%s laddr=%s fd=-1 name=%s age=%d idle=%d flags=N db=%d sub=0 "+
				"psub=0 ssub=0 multi=-1 qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=0 rbs=0 rbp=0 obl=0 oll=0 omem=0 "+
				"tot-mem=0 events=r cmd=%s user=%s redir=-1 resp=%d lib-name=%s lib-ver=%s\n",
				c.id, client, own, c.name, time.Since(c.opened)/time.Second, idle, c.db, last, c.user.name,
				c.protocol(), c.library, c.version)
		}
	})
	return staticReply(cc.appendVerbatim(nil, string(lines)))
}

package resp

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/distcache/distcache/internal/routing/topology"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp/internal/reply"
	"github.com/distcache/distcache/wire/store"
)

// This file implements the SENTINEL command. sentinel.go explains which node is the master.

var sentinelSubcommands = newSubcommands("sentinel",
	&tableRow{Name: "get-master-addr-by-name", Arity: 3, reach: ownClient,
		run: describing((*clientConn).sentinelMasterAddress)},
	&tableRow{Name: "masters", Arity: 2, reach: ownClient,
		run: describing((*clientConn).sentinelMasters)},
	&tableRow{Name: "master", Arity: 3, reach: ownClient,
		run: describing((*clientConn).sentinelMaster)},
	&tableRow{Name: "replicas", Arity: 3, reach: ownClient,
		run: describing((*clientConn).sentinelReplicas)},
	&tableRow{Name: "slaves", Arity: 3, reach: ownClient,
		run: describing((*clientConn).sentinelReplicas)},
	&tableRow{Name: "sentinels", Arity: 3, reach: ownClient,
		run: describing((*clientConn).sentinelSentinels)},
	&tableRow{Name: "ckquorum", Arity: 3, reach: ownClient,
		run: describing((*clientConn).sentinelCheckQuorum)},
	&tableRow{Name: "myid", Arity: 2, reach: ownClient, run: (*clientConn).sentinelMyID},
	&tableRow{Name: "failover", Arity: 3, ACL: "admin dangerous", reach: serverWide,
		run: describing((*clientConn).sentinelFailover)})

// describing turns do into the handler of a SENTINEL subcommand. The handler calls do with the current state of the
// cluster, and with the master name from the command's arguments, if there is one.
func describing(do func(*clientConn, deployment, string) reply.Static) func(*clientConn, [][]byte) reply.Static {
	return func(cc *clientConn, args [][]byte) reply.Static {
		st := &cc.s.sentinel
		name := ""
		timeout := min(maxElectionWait, cc.s.core.Limits().RequestTimeout)
		if len(args) > 2 {
			if len(args[2]) > topology.MaxMasterName {
				return "-LIMIT a master name has up to 256 bytes here\r\n"
			}
			// Only a client that has authenticated may add a name, because that can displace another client's name.
			name = string(args[2])
			if !cc.in.needsAuth {
				st.remember(name)
			}
		}
		if cc.inExec() || errors.Is(store.Ready(cc.s.cfg.Store), store.ErrDown) {
			timeout = 0
		}
		// Count from the command's arrival, so that the commands of a pipeline do not wait one after another.
		var d deployment
		if !cc.usesClusterPassword() {
			d = st.awaitMaster(cc.conn.UsesTLS(), cc.conn.Arrival().Add(timeout))
		}
		if d.self.at.IsZero() {
			_, local := cc.conn.Addrs()
			tcp, isTCP := local.(*net.TCPAddr)
			at, err := wire.ParseAddress("IP:" + tcp.String())
			if !isTCP || err != nil {
				return reply.CodedError(reply.CodeUnsupported,
					"this server advertises no address for Sentinel clients; connect to it over TCP")
			}
			d = st.aloneAt(at)
		}
		return do(cc, d, name)
	}
}

// sentinelMasterAddress executes SENTINEL GET-MASTER-ADDR-BY-NAME name.
func (cc *clientConn) sentinelMasterAddress(d deployment, _ string) reply.Static {
	if !d.hasMaster() {
		return reply.Static(cc.AppendNullArray(nil))
	}
	return arrayReply([]string{d.master.at.Host(), d.master.port()})
}

// sentinelMasters executes SENTINEL MASTERS. It lists only the configured master names, although other SENTINEL
// commands accept any name. Only this node knows which other names clients have used, so a client that relied on such
// an entry would lose its master when it turned to another node.
func (cc *clientConn) sentinelMasters(d deployment, _ string) reply.Static {
	reply := reply.Static(reply.AppendHeader(nil, '*', len(cc.s.sentinel.names)))
	for _, name := range cc.s.sentinel.names {
		reply += cc.sentinelMaster(d, name)
	}
	return reply
}

// sentinelMaster executes SENTINEL MASTER name. The reply must have an address, so a node that knows no master
// describes itself as a master that is down.
func (cc *clientConn) sentinelMaster(d deployment, name string) reply.Static {
	master := d.master
	if !d.hasMaster() {
		master = instance{id: d.self.id, at: d.self.at}
	}
	return reply.Static(cc.appendInstance(nil, name, "master", master, "role-reported", "master",
		"config-epoch", fmt.Sprint(d.epoch), "num-slaves", fmt.Sprint(len(d.except(master))),
		"num-other-sentinels", fmt.Sprint(len(d.except(d.self))), "quorum", fmt.Sprint(d.quorum())))
}

// sentinelReplicas executes SENTINEL REPLICAS name. The list is empty while the node knows no master.
func (cc *clientConn) sentinelReplicas(d deployment, _ string) reply.Static {
	if !d.hasMaster() {
		return emptyArray
	}
	replicas := d.except(d.master)
	out := reply.AppendHeader(nil, '*', len(replicas))
	for _, in := range replicas {
		link := "ok"
		if !in.up {
			link = "err"
		}
		out = cc.appendInstance(out, in.hostPort(), "slave", in, "role-reported", "slave", "master-link-status", link,
			"master-host", d.master.at.Host(), "master-port", d.master.port(), "slave-priority", "100")
	}
	return reply.Static(out)
}

// sentinelSentinels executes SENTINEL SENTINELS name, which lists the other nodes.
func (cc *clientConn) sentinelSentinels(d deployment, _ string) reply.Static {
	others := d.except(d.self)
	out := reply.AppendHeader(nil, '*', len(others))
	for _, in := range others {
		out = cc.appendInstance(out, runID(in.id), "sentinel", in)
	}
	return reply.Static(out)
}

// appendInstance appends the map that describes the instance in, whose role is "master", "slave" or "sentinel". more
// holds the names and values of the fields that depend on the role.
func (cc *clientConn) appendInstance(dst []byte, name, role string, in instance, more ...string) []byte {
	if !in.up {
		// rueidis looks for the field s-down-time instead of the flag. The time itself is not tracked.
		role, more = "s_down,"+role+",disconnected", append(more, "s-down-time", "0")
	}
	fields := append([]string{"name", name, "ip", in.at.Host(), "port", in.port(), "runid", runID(in.id),
		"flags", role}, more...)
	dst = cc.AppendMap(dst, len(fields)/2)
	for _, field := range fields {
		dst = reply.AppendBulk(dst, field)
	}
	return dst
}

func (in instance) port() string { return strconv.Itoa(int(in.at.Port())) }

func (in instance) hostPort() string { return net.JoinHostPort(in.at.Host(), in.port()) }

// runID converts a server's ID to the form that Redis uses, which has 40 hexadecimal digits.
func runID(id string) string {
	sum := sha256.Sum256([]byte(id))
	return hex.EncodeToString(sum[:20])
}

// sentinelMyID executes SENTINEL MYID.
func (cc *clientConn) sentinelMyID([][]byte) reply.Static {
	return reply.Static(reply.AppendBulk(nil, runID(cc.s.sentinel.ownID())))
}

// sentinelCheckQuorum executes SENTINEL CKQUORUM name, which reports whether enough voters are up to elect a leader.
func (cc *clientConn) sentinelCheckQuorum(d deployment, _ string) reply.Static {
	if d.votersUp < d.quorum() {
		return reply.CodedError("NOQUORUM", fmt.Sprintf("%d usable Sentinels. Not enough available Sentinels to "+
			"reach the majority and authorize a failover", d.votersUp))
	}
	return reply.Static(fmt.Sprintf("+OK %d usable Sentinels. Quorum and failover authorization can be reached\r\n",
		d.votersUp))
}

// sentinelFailover executes SENTINEL FAILOVER name, which transfers leadership to another voter. Unlike Redis Sentinel,
// it replies only when the transfer has finished.
func (cc *clientConn) sentinelFailover(d deployment, _ string) reply.Static {
	switch {
	case !cc.s.cfg.AllowFlush:
		return "-FORBIDDEN this server does not let clients transfer leadership; use dc_admin transfer\r\n"
	case cc.inExec():
		return "-ERR Command not allowed inside a transaction\r\n"
	case !d.hasMaster() || !slices.ContainsFunc(d.except(d.master), func(in instance) bool { return in.up }):
		return "-NOGOODSLAVE No suitable replica to promote\r\n"
	}
	ctx, cancel := context.WithTimeout(cc.s.sentinel.ctx, cc.s.core.Limits().RequestTimeout)
	defer cancel()
	if err := cc.s.sentinel.source.Transfer(ctx, ""); err != nil {
		return reply.CodedError(reply.CodeInDoubt, "the failover did not finish: "+err.Error())
	}
	return reply.OK
}

// replicaRole returns the reply to ROLE of a replica whose master is at the given address.
func replicaRole(master wire.Address) reply.Static {
	out := reply.AppendBulk(reply.AppendBulk(reply.AppendHeader(nil, '*', 5), "slave"), master.Host())
	out = reply.AppendBulk(reply.AppendHeader(out, ':', int(master.Port())), "connected")
	return reply.Static(reply.AppendHeader(out, ':', 0))
}

// replicaInfo returns the section "Replication" of INFO for a replica whose master is at the given address.
func replicaInfo(master wire.Address) []string {
	return []string{"role:slave", "master_host:" + master.Host(), fmt.Sprint("master_port:", master.Port()),
		"master_link_status:up", "connected_slaves:0"}
}

package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/cluster/peerrpc"
	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/wire"
)

// A request asks the leader about, or to do something with, one node: by its ID, or by the name that people know.
type request struct {
	ID              serverid.ID `json:"id,omitempty"`
	Name            string      `json:"name,omitempty"`
	Address         string      `json:"address,omitempty"`
	Dry             bool        `json:"dry,omitempty"`      // only say whether it would be done
	By              serverid.ID `json:"by,omitempty"`       // the asker
	ClusterListHash string      `json:"founding,omitempty"` // with OpBootstrap
	// the rings of the node's seal key, with OpJoin and OpBootstrap
	SealedBy string `json:"sealed_by,omitempty"`
	// the greatest level that the node reads, with OpJoin
	ReadsLevel int `json:"reads_level,omitempty"`
	// Instance is the asker's probe.Hello.Instance, with OpMember.
	Instance string `json:"instance,omitempty"`
}

// name is that of the node that a request is about.
func (r *request) name() string {
	if r.ID != "" {
		return r.ID.Name()
	}
	return r.Name
}

type response struct {
	Member  bool   `json:"member"`
	Address string `json:"address,omitempty"` // at which the cluster looks for the member
	Reason  string `json:"reason,omitempty"`  // why it is none any more, if there is more to be said
}

// Answer answers another node. It may wait for Raft.
func (m *Member) HandleRequest(ctx context.Context, from serverid.ID, op wire.Op, payload []byte) (any, error) {
	if op == peerrpc.OpHello {
		return m.hello(from)
	}
	var req request
	if err := json.Unmarshal(payload, &req); err != nil {
		return nil, errors.New("malformed request")
	}
	if !req.senderMatches(from, op) {
		m.PeerLog.WarnOf(from.Name(), "peer port: request refused: it is in the name of another node", "from", from,
			"request", opNames[op], "id", req.ID, "name", req.Name, "by", req.By)
		return nil, errs.Refuse("the request is in the name of another node")
	}
	switch op {
	case peerrpc.OpBootstrap:
		if !m.isListed(from.Name()) { // its certificate is not enough
			m.PeerLog.WarnOf(from.Name(), "peer port: request refused: to found a cluster, by a node that is not in its "+
				"list", "from", from)
			return nil, errs.Refuse("%s is not in the list of the cluster's nodes", from.Name())
		}
		return bootstrapper{m}.handlePromiseRequest(&req)
	case peerrpc.OpGranted:
		return response{Member: m.admission.grants.has(req.Name, !req.Dry, time.Now())}, nil
	}
	return m.admission.do(ctx, op, &req)
}

// hello is what this node says of itself to another. The status is for members.
func (m *Member) hello(to serverid.ID) (h probe.Hello, err error) {
	id := m.Dir.Identity()
	leader, ok := m.leader()
	h = probe.Hello{ID: id.ID(), Phase: id.Phase, Founder: id.Founder, ClusterListHash: m.Options.clusterListHash(), Leader: leader,
		Instance: m.copies.instance, Halted: m.Halted()}
	if m.isListed(to.Name()) {
		h.Cluster = m.summary()
	}
	if id.Recovered != nil {
		h.Replaced = id.Recovered.Replaced
	}
	if !ok {
		_, h.Stuck = m.Reason()
	}
	h.Status, err = json.Marshal(m.Status(m.Raft.Knows(to)))
	return h, err
}

// opNames are for the log.
var opNames = map[wire.Op]string{
	peerrpc.OpJoin: "join", peerrpc.OpMove: "move", peerrpc.OpDrop: "remove", peerrpc.OpTransfer: "transfer",
	peerrpc.OpMember: "ask whether it is a member", peerrpc.OpBootstrap: "found", peerrpc.OpGranted: "ask for a grant",
}

// senderMatches tells whether a request about a node comes from that node, or from the node in whose name it is made.
func (r *request) senderMatches(from serverid.ID, op wire.Op) bool {
	switch op {
	case peerrpc.OpJoin, peerrpc.OpMove, peerrpc.OpMember: // a node has another ID when it joins
		return r.ID.Name() == from.Name()
	case peerrpc.OpBootstrap:
		return r.ID == from
	}
	return r.By == from
}

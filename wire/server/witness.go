package server

import (
	"sync"
	"time"

	"github.com/distcache/distcache/internal/routing/witness"
	"github.com/distcache/distcache/wire"
)

// This file serves the requests of a witnessed read, which a proxy confirms with a follower; see package witness.

// unwrapProven replaces m, a PROVEN request, with the read in it, and notes the proof for that read.
func (h *handler) unwrapProven(m *wire.Message) error {
	if h.s.store.Witness == nil {
		return wire.UnknownRequest
	}
	proof, op, payload, err := witness.ParseProven(m.Payload)
	if err != nil {
		return err
	}
	if !witness.CanProve(op) {
		return wire.UnknownRequest
	}
	m.Op, m.Payload = op, payload
	h.current.op, h.current.proof = op, proof
	return h.s.rules.Check(op, len(payload))
}

// answerTerm responds to the current request, which is a TERM. The leader checks the read itself against the current
// access rules, so the witness does not wait to confirm them.
func (h *handler) answerTerm() error {
	node := h.s.store.Witness
	if node == nil {
		return wire.UnknownRequest
	}
	if !h.conn.Client().Latest().HasAny() {
		return wire.Denied
	}
	h.conn.Answer(termResponse{h.current.uid, node.Proof()})
	return nil
}

// A termResponse is the response to a TERM request. It is left out of the statistics, because the leader counts the
// read.
type termResponse struct {
	uid   uint32
	proof witness.Proof
}

// AppendAnswer implements [serve.Answer].
func (r termResponse) AppendAnswer(dst []byte) []byte {
	m := wire.Message{Response: true, UID: r.uid, Op: witness.OpTerm, Payload: []byte{byte(wire.NotOK)}}
	if !r.proof.IsZero() {
		m.Payload = r.proof.Append([]byte{byte(wire.OK)})
	}
	return wire.AppendMessage(dst, &m)
}

// maxReadsPerCheck is the number of reads, over all proxies, that may arrive during one quorum check before the leader
// advises against witnesses. With 16 clients at 8 proxies, witnesses would cost 1.24 times the CPU time of shared
// checks.
const maxReadsPerCheck = 4

// witnessHint returns the part of the routing hint from which a proxy chooses a witness.
func (h *handler) witnessHint() witness.Hint {
	node := h.s.store.Witness
	if node == nil || !h.conn.Client().Latest().HasAny() {
		return witness.Hint{}
	}
	hint := witness.Hint{Proof: node.Proof(), QuorumCheckTime: node.QuorumCheckTime()}
	if h.s.readsPerSecond()*hint.QuorumCheckTime.Seconds() > maxReadsPerCheck {
		hint.QuorumCheckTime = 0
	}
	return hint
}

// minRatePeriod is the shortest time over which the rate of reads is measured.
const minRatePeriod = 500 * time.Millisecond

// A readRate holds the latest measurement of Server.readsPerSecond.
type readRate struct {
	mu        sync.Mutex
	at        time.Time
	total     uint64
	perSecond float64
}

// readsPerSecond returns the recent rate of the reads that could have a witness.
func (s *Server) readsPerSecond() float64 {
	r := &s.readRate
	r.mu.Lock()
	defer r.mu.Unlock()
	elapsed := time.Since(r.at)
	if elapsed < minRatePeriod {
		return r.perSecond
	}
	stats, total := s.Stats(), uint64(0)
	for _, op := range witness.Reads {
		total += stats.Answered(op, wire.OK) + stats.Answered(op, wire.NotOK)
	}
	r.perSecond = float64(total-r.total) / elapsed.Seconds()
	r.at, r.total = time.Now(), total
	return r.perSecond
}

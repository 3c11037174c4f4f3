package divergence

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/raftstore/internal/state"
)

const (
	markerSize = 16
	// auditLease is how long a member continues a data verification after the last request from the coordinating node.
	auditLease = 15 * time.Second
)

// An audit is this node's part of a cluster-wide data verification: it computes a digest of the local state. Monitor.mu
// guards its fields.
type audit struct {
	*state.Audit
	replica     *replica.Replica
	coordinator serverid.ID
	cancel      context.CancelFunc
	renewed     time.Time
	ended       bool
	status      auditStatus
}

// An auditStatus is one member's progress and result in a data verification.
type auditStatus struct {
	Marker []byte             `json:"marker,omitempty"`
	Done   uint64             `json:"done,omitempty"`  // Done is the number of items read so far.
	Total  uint64             `json:"total,omitempty"` // Total is the number of items to read.
	Result *state.AuditResult `json:"result,omitempty"`
	Error  string             `json:"error,omitempty"`
}

// beginAudit prepares this node for the cluster-wide data verification that marker identifies. It returns an error
// while another verification runs.
func (m *Monitor) beginAudit(n *replica.Replica, coordinator serverid.ID, marker []byte) error {
	if len(marker) != markerSize {
		return errors.New("malformed request")
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if old := m.audit; old != nil && !old.ended {
		return errs.Refuse("a verification that was started on %s is still running", old.coordinator.Name())
	}
	ctx, cancel := context.WithCancel(n.Context)
	a := &audit{Audit: n.State.NewAudit(marker), replica: n, coordinator: coordinator, cancel: cancel,
		renewed: time.Now(), status: auditStatus{Marker: marker}}
	if !n.Go(func() {
		result, err := n.State.RunAudit(ctx, a.Audit)
		m.mu.Lock()
		defer m.mu.Unlock()
		if err != nil {
			a.status.Error = err.Error()
		} else {
			a.status.Result = &result
		}
	}) {
		cancel()
		return errs.ErrClosed
	}
	m.audit = a
	return nil
}

// renewAudit keeps the data verification that marker identifies from expiring for another auditLease.
func (m *Monitor) renewAudit(marker []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if a := m.audit; a != nil && bytes.Equal(a.status.Marker, marker) {
		a.renewed = time.Now()
	}
}

// endAudit ends the data verification that marker identifies. The result is kept, so that it can be compared with the
// other members' results.
func (m *Monitor) endAudit(marker []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if a := m.audit; a != nil && !a.ended && bytes.Equal(a.status.Marker, marker) {
		a.ended = true
		a.cancel()
		select {
		case m.wake <- struct{}{}:
		default:
		}
	}
}

// expireAudit ends a data verification if the node that coordinates it has stopped sending requests.
func (m *Monitor) expireAudit() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if a := m.audit; a != nil && time.Since(a.renewed) > auditLease {
		a.ended = true
		a.cancel()
	}
}

// auditStatus returns the status of the latest data verification of the replica n, and whether that verification has
// ended.
func (m *Monitor) auditStatus(n *replica.Replica) (status auditStatus, ended bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.audit == nil || m.audit.replica != n {
		return auditStatus{}, false
	}
	status = m.audit.status
	status.Done, status.Total = m.audit.Progress()
	return status, m.audit.ended
}

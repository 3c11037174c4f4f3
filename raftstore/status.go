package raftstore

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/base/loadstats"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/raftstore/internal/format/seal"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica/logtime"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// A Role is what a node is doing in its cluster.
type Role string

// The roles of a node.
const (
	RoleLeader    Role = "leader"
	RoleFollower  Role = "follower"
	RoleCandidate Role = "candidate" // it has no leader, and asks for votes
	// it has not been taken into a cluster yet, or is catching up and does not vote yet
	RoleJoining     Role = "joining"
	RoleRemoved     Role = "removed"     // it was taken out of its cluster
	RoleStopped     Role = "stopped"     // it is closing, or has failed
	RoleUnreachable Role = "unreachable" // another node asked it and got no answer
)

// Status is one node's own view of itself and its cluster.
type Status struct {
	Node string `json:"node"`
	// the node's as a Raft server: its name, and which life of its disk this is
	ID      string `json:"id"`
	Address string `json:"address,omitempty"` // where other nodes reach it; empty without a peer port
	Role    Role   `json:"role"`
	Reason  string `json:"reason,omitempty"` // why it does not serve, when it does not
	// what it was told to do and has under way: compacting its files, writing a backup, joining or leaving a cluster
	Doing     string `json:"doing,omitempty"`
	Voter     bool   `json:"voter"`
	Leader    string `json:"leader,omitempty"`         // the leader's name, empty while there is none
	LeaderAt  string `json:"leader_address,omitempty"` // the leader's peer address
	Term      uint64 `json:"term"`
	LogFirst  uint64 `json:"first_index"` // of the log: what came before is only in the state file
	LastIndex uint64 `json:"last_index"`
	LastTerm  uint64 `json:"last_term"` // of the entry at LastIndex
	Commit    uint64 `json:"commit_index"`
	Applied   uint64 `json:"applied_index"`                  // of the state machine
	Lag       uint64 `json:"lag"`                            // log entries behind the leader, which is asked for that
	Flushed   uint64 `json:"flushed_index"`                  // what the state file holds
	Sessions  int    `json:"sessions"`                       // and records
	Records   int    `json:"records,omitempty"`              // of Sessions
	Limit     uint64 `json:"sessions_limit"`                 // 0: none
	Bytes     uint64 `json:"sessions_bytes"`                 // of the ids and data of all sessions and records
	MaxBytes  int64  `json:"sessions_bytes_limit,omitempty"` // 0: none
	StateSize int64  `json:"state_bytes"`                    // of the state file
	LogKind   string `json:"log_kind"`                       // bolt or wal
	LogSize   int64  `json:"log_bytes"`                      // of the log's files
	LogFree   int64  `json:"log_bytes_free,omitempty"`       // of LogSize: given back when the node next starts
	Reads     string `json:"reads"`                          // linearizable, leader or local
	// how many of Bytes are records'
	RecordsBytes uint64 `json:"records_bytes,omitempty"`
	// why Level is less than ReadsLevel: what which members do; and since when a member reads no more
	LevelHeld      string     `json:"level_held,omitempty"`
	LevelHeldSince *time.Time `json:"level_held_since,omitempty"`
	// which nodes' clocks are more than a second off the median of the voters'
	Clocks string `json:"clocks,omitempty"`
	// ConflictTerm is the current term if its leader lacks a log entry that this node has applied, and otherwise 0.
	ConflictTerm uint64 `json:"conflict_term,omitempty"`
	Process
}

// FirstLevel is the level of a cluster of the first release.
const FirstLevel = level.First

// A Process is the program that runs a node. One of an earlier version says nothing of itself.
type Process struct {
	Version string `json:"version,omitempty"`
	Uptime  int64  `json:"uptime_seconds,omitempty"`
	Page    string `json:"page,omitempty"` // Config.Page

	// the version of the formats in which the cluster writes, and the greatest that this program reads
	Level      int  `json:"level,omitempty"`
	ReadsLevel int  `json:"reads_level,omitempty"`
	HoldsLevel bool `json:"holds_level,omitempty"` // Config.HoldLevel

	Certificate string     `json:"certificate,omitempty"`         // whose it is; empty without one
	Expires     *time.Time `json:"certificate_expires,omitempty"` // with Certificate
	Insecure    bool       `json:"insecure_peer,omitempty"`       // it talks to other machines without certificates

	// ValidFrom is the start of the certificate's validity. Earlier versions do not report it.
	ValidFrom time.Time `json:"certificate_valid_from,omitzero"`
	// CertificateTrouble says why the certificate files on disk were refused. The previous certificate is still in use.
	CertificateTrouble string `json:"certificate_trouble,omitempty"`

	// the rings of the seal key with their fingerprints, the newest last
	SealedBy string `json:"sealed_by,omitempty"`
	// the ring that seals new sessions; empty while they are left in the clear
	SealsWith string `json:"seals_with,omitempty"`
	// all members answer, and have the ring SealsWith
	SealCommon bool `json:"seal_common,omitempty"`
	// since when no file of the node has session data in the clear
	SealedSince *time.Time `json:"sealed_since,omitempty"`
	// which members' seal keys are not this node's, and what to do about it
	SealTrouble string `json:"seal_trouble,omitempty"`
	Plain       int    `json:"plain_sessions,omitempty"` // with SealedBy: sessions and records that are not sealed
	// sessions and records that are sealed with other rings than SealsWith, which are needed as long as there are any
	OlderSessions int `json:"older_ring_sessions"`
	OlderRecords  int `json:"older_ring_records"`

	DiskFree    int64 `json:"disk_bytes_free,omitempty"`    // in the file system of the data directory
	DiskReserve int64 `json:"disk_bytes_reserve,omitempty"` // of it, to be kept free; 0: none
	// there is too little room, on this node's disk or, if it leads, on those of others
	DiskTrouble string `json:"disk_trouble,omitempty"`
	DiskSlow    string `json:"disk_slow,omitempty"` // that writes to the log take long

	// Divergence describes the differences between members' states that this node has found.
	Divergence string `json:"divergence,omitempty"`

	Recent *Recent `json:"recent,omitempty"` // see Store.SetRecent
}

// Recent is how busy a node was in the last seconds.
type Recent = loadstats.Recent

// A Member is one node of the cluster as the answering node sees it.
type Member struct {
	Name     string `json:"name"`
	Address  string `json:"address"`
	Voter    bool   `json:"voter"`
	Role     Role   `json:"state"`
	Reason   string `json:"reason,omitempty"` // why it does not serve, when it does not
	Applied  uint64 `json:"applied_index"`
	Lag      uint64 `json:"lag"`               // log entries behind the leader
	Sessions int    `json:"sessions"`          // and records
	Records  int    `json:"records,omitempty"` // of Sessions
	Error    string `json:"error,omitempty"`   // why it is unreachable
	Doing    string `json:"doing,omitempty"`   // see Status
	Term     uint64 `json:"term,omitempty"`
	// the last entry of its log
	LastIndex uint64 `json:"last_index,omitempty"`
	LastTerm  uint64 `json:"last_term,omitempty"`
	// the server that answers in its place: the same name with another directory, so that this one's is lost
	Instead string `json:"instead,omitempty"`
	// with Instead: what answers there belongs to a cluster, of which this node knows nothing
	Elsewhere bool `json:"elsewhere,omitempty"`
	Process
}

// SetRecent has the node say in its Status, and to the other members, how busy it was. Whoever knows calls it once a
// second or so. r must not change afterwards.
func (s *Store) SetRecent(r *Recent) { s.recent.Store(r) }

func (s *Store) process() Process {
	p := Process{Version: s.cfg.Version, Uptime: int64(time.Since(s.opened).Seconds()), Page: s.cfg.Page,
		Recent: s.recent.Load(), Divergence: s.monitor.Findings()}
	p.ReadsLevel, p.HoldsLevel = level.Newest, s.cfg.HoldLevel
	if n := s.node.Load(); n != nil {
		p.Level = n.State.Level()
	}
	is := s.sealing.Status()
	p.SealedBy, p.SealsWith, p.SealCommon = is.Rings, is.With, is.Common
	p.SealedSince, p.SealTrouble = is.Since, is.Trouble
	p.Insecure = s.mux != nil && s.cfg.Security == nil && !isLoopback(s.cfg.Advertise)
	if c, ok := s.cfg.Security.(interface {
		Certificate() (identity string, expires time.Time)
	}); ok {
		identity, expires := c.Certificate()
		p.Certificate, p.Expires = identity, &expires
	}
	if n, ok := s.cfg.Security.(tlsconf.Nodes); ok {
		p.ValidFrom, p.CertificateTrouble = n.NotBefore().UTC(), n.ReloadError()
	}
	return p
}

// Status is this node's view of itself and its cluster.
func (s *Store) Status() Status {
	n := s.node.Load()
	if n == nil {
		return Status{Node: s.dir.Identity().Name, Role: RoleStopped}
	}
	reason, stuck := n.member.Reason()
	id, ended := s.dir.Identity(), s.Err() // after the reason, which tells of an identity before
	st := Status{
		Node:     id.Name,
		Role:     RoleFollower,
		Reason:   reason,
		Doing:    s.progress(n),
		Term:     n.Raft.Term(),
		Commit:   n.Raft.CommitIndex(),
		Sessions: n.State.Len(),
		Limit:    s.cfg.Sessions,
		Bytes:    n.State.Bytes(),
		MaxBytes: s.cfg.MaxBytes,
		LogKind:  s.cfg.RaftLog.String(),
		Reads:    s.cfg.Reads.String(),
		Process:  s.process(),
	}
	if s.mux != nil {
		st.Address = s.cfg.Advertise
	}
	if held := n.member.HeldLevel(); held != nil {
		st.LevelHeld = held.Why
		if held.Reads {
			st.LevelHeldSince = &held.Since
		}
	}
	if c := n.Raft.Conflict(); c != nil && c.Persistent {
		st.ConflictTerm = c.Term
		st.Reason = fmt.Sprintf("it has applied log entry %d, which the leader %s does not have", c.Applied,
			c.Leader.Name())
	}
	st.Records, st.RecordsBytes = n.State.Records()
	st.LastIndex, st.LastTerm = n.Raft.LastEntry()
	st.Plain = n.State.Plain()
	if ring, err := seal.ParseRing(st.SealsWith); err == nil {
		st.OlderSessions, st.OlderRecords = n.State.OtherRings(ring)
	}
	st.DiskFree, st.DiskReserve = n.Health.Space()
	st.DiskTrouble, st.DiskSlow = n.Health.SpaceWarning(n.Leads(), time.Now()), n.Health.SlowDiskWarning()
	st.LogFirst, _ = n.Log.FirstIndex()
	st.Applied, _ = n.State.Applied()
	st.Lag = n.lag()
	st.Flushed, st.StateSize = n.State.Flushed()
	st.LogSize, st.LogFree = n.Log.Size()
	leader := n.Raft.LeaderID()
	st.Leader, st.LeaderAt = leader.Name(), s.leaderAddress(n, leader)
	self, in := n.Raft.Member(n.ID)
	st.ID = string(n.ID)
	st.Clocks = logtime.DescribeSkew(n.ClockOffsets())
	st.Voter = in && self.Voter
	switch {
	case ended != nil:
		st.Role, st.Reason = RoleStopped, ended.Error()
		if id.Phase == datadir.PhaseRemoved || id.Phase == datadir.PhaseLeft {
			st.Role = RoleRemoved
		}
	case !in:
		st.Role = RoleJoining
	case !n.HasJoined() && n.Raft.Role() != raftnode.Leader:
		st.Role = RoleJoining
		if st.Reason == "" {
			st.Reason = "it is catching up with its cluster, and does not vote yet"
		}
	case n.Raft.Role() == raftnode.Leader:
		st.Role = RoleLeader
	case n.Raft.Role() == raftnode.Candidate, leader == "":
		st.Role = RoleCandidate
		st.Reason = cmp.Or(st.Reason, stuck)
	default:
		if _, known := n.Raft.Member(leader); !known {
			st.Reason = "it is catching up: its log does not have the leader among the members yet"
		}
	}
	if err := n.notReadyReason(); err != nil && st.Reason == "" && (st.Role == RoleLeader || st.Role == RoleFollower) {
		st.Reason = err.Error()
	}
	return st
}

// progress is what the node is doing with itself, and how far that has come.
func (s *Store) progress(n *node) string {
	what := s.maintenanceTask()
	if copied, all := n.State.CompactProgress(); what == taskCompact && all > 0 {
		what += fmt.Sprintf(": %d%% of the sessions are copied", min(100, 100*copied/all))
	}
	if what == "" && s.backups.Load() > 0 {
		return "writing a backup"
	}
	return cmp.Or(what, s.monitor.Progress())
}

// leaderAt is the leader's peer address, empty when nobody knows it.
func (s *Store) leaderAddress(n *node, leader serverid.ID) string {
	if leader == n.ID {
		return s.cfg.address()
	}
	p, _ := n.Raft.Leader()
	return p.Address
}

// Members asks every member for its status, all at once, and gives them by name. One that does not answer within a
// second is unreachable; that is no error. Those are ctx's, when it ends before, and the store's own when it has ended:
// see Err.
func (s *Store) Members(ctx context.Context) ([]Member, error) {
	if err := s.Err(); err != nil {
		return nil, err
	}
	all := s.others.WithReplacements(ctx, s.others.All(ctx, s.node.Load().Replica))
	if err := cmp.Or(s.Err(), ctx.Err()); err != nil {
		return nil, err
	}
	return s.membersOf(all), nil
}

// membersOf are the members as they have answered.
func (s *Store) membersOf(answers probe.Results) []Member {
	all := make([]Member, len(answers))
	for i, a := range answers {
		m := &all[i]
		m.Name, m.Address, m.Voter = a.ID.Name(), a.Address, a.Voter
		var st Status
		if a.Hello != nil {
			a.Err = json.Unmarshal(a.Hello.Status, &st)
		} else if a.Err == nil { // this node
			st = s.Status()
		}
		if a.Err != nil {
			m.markUnreachable(a.Err, a.Replacement)
		} else {
			m.fill(&st)
		}
	}
	var newest uint64
	for _, m := range all {
		newest = max(newest, m.Applied)
	}
	for i := range all {
		if all[i].Role != RoleUnreachable {
			all[i].Lag = newest - all[i].Applied
		}
	}
	slices.SortFunc(all, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// missing says why a member does not answer: err, unless another node is in its place.
func (m *Member) markUnreachable(err error, there *probe.Hello) {
	m.Role, m.Error = RoleUnreachable, err.Error()
	switch {
	case there == nil:
	case there.Name() == m.Name:
		m.Instead, m.Elsewhere = string(there.ID), there.Phase != datadir.PhaseNew
		m.Error = "a node of that name answers there, with another directory: it is not this member"
	default:
		m.Error = fmt.Sprintf("another node, %s, answers there", there.Name())
	}
}

func (m *Member) fill(st *Status) {
	m.Role, m.Reason, m.Process = st.Role, st.Reason, st.Process
	m.Applied, m.Sessions, m.Records = st.Applied, st.Sessions, st.Records
	m.ReadsLevel = max(st.ReadsLevel, level.First)
	m.LastIndex, m.LastTerm = st.LastIndex, st.LastTerm
	m.Doing, m.Term = st.Doing, st.Term
}

// Package node has the metrics of a replicated store.
package node

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/distcache/distcache/internal/app/metrics"
	"github.com/distcache/distcache/raftstore"
)

// A Source is a store whose metrics are exported.
type Source interface {
	Status() raftstore.Status
	Metrics() raftstore.Metrics
}

// roles are the roles that a node can report of itself.
var roles = []raftstore.Role{
	raftstore.RoleLeader, raftstore.RoleFollower, raftstore.RoleCandidate,
	raftstore.RoleJoining, raftstore.RoleRemoved, raftstore.RoleStopped,
}

// Add registers a store's metrics.
func Add(reg prometheus.Registerer, source Source) {
	reg.MustRegister(metrics.Collector(func(out metrics.Out) {
		status(out, source.Status())
		counts(out, source.Metrics())
	}))
}

func status(out metrics.Out, s raftstore.Status) {
	for _, r := range roles {
		out.Bool("raft_role",
			"1 for what this node is in its cluster, 0 for what it is not.", r == s.Role, "role", string(r))
	}
	out.Bool("raft_has_leader", "1 while this node knows a leader.", s.Leader != "")
	out.Bool("raft_voter", "1 while this node votes.", s.Voter)
	out.Gauge("raft_term", "The term of Raft.", float64(s.Term))
	out.Gauge("raft_last_index", "The last log entry that this node has.", float64(s.LastIndex))
	out.Gauge("raft_commit_index", "The last log entry that this node knows to be committed.", float64(s.Commit))
	out.Gauge("raft_applied_index",
		"The last log entry that this node's state machine has applied.", float64(s.Applied))
	out.Gauge("raft_flushed_index",
		"The last log entry whose effects are in this node's state file.", float64(s.Flushed))
	out.Gauge("raft_lag_entries",
		"Log entries that the leader had applied when this node asked it last, and this node has not.", float64(s.Lag))
	out.Gauge("raft_level", "The version of the formats in which the cluster writes.", float64(s.Level))
	out.Gauge("raft_reads_level", "The greatest such version that this node reads.", float64(s.ReadsLevel))
	out.Bool("raft_level_held", "1 while a member runs a version that keeps the cluster from later formats.",
		s.LevelHeldSince != nil)
	out.Bool("raft_diverged", "1 while this node knows of a member whose data differ from another member's.",
		s.Divergence != "")
	out.Gauge("records", "How many of the live sessions are records, which clients of memcached and Redis have stored.",
		float64(s.Records))
	out.Gauge("records_bytes", "Size of the keys and values of all records.", float64(s.RecordsBytes))
	out.Gauge("sessions_bytes", "Size of the ids and data of all sessions and records.", float64(s.Bytes))
	out.Gauge("sessions_bytes_limit", "The most bytes of ids and data kept, 0 for no limit.", float64(s.MaxBytes))
	out.Gauge("log_file_bytes", "Size of the log on disk.", float64(s.LogSize))
	out.Gauge("state_file_bytes", "Size of the state file.", float64(s.StateSize))
	out.Gauge("disk_free_bytes", "Room left on the disk of the data directory.", float64(s.DiskFree))
	out.Gauge("disk_reserve_bytes", "How much room on the disk is to be kept free.", float64(s.DiskReserve))
	out.Bool("disk_nearly_full", "1 while this node has less room on its disk than the reserve, or, as the leader, "+
		"refuses new sessions because other voters have.", s.DiskTrouble != "")
	out.Bool("disk_slow", "1 while writes to the log take longer than -slow-disk.", s.DiskSlow != "")
}

func counts(out metrics.Out, m raftstore.Metrics) {
	const members = "Members of the cluster as this node has them."
	out.Gauge("raft_members", members, float64(m.Voters), "kind", "voter")
	out.Gauge("raft_members", members, float64(m.Nonvoters), "kind", "nonvoter")
	out.Counter("raft_elections_total", "How often this node, without a leader, asked for votes.", float64(m.Elections))
	out.Counter("raft_leader_changes_total",
		"How often this node has come to know another leader.", float64(m.LeaderChanges))
	for _, c := range m.Clocks {
		out.Gauge("clock_offset_seconds",
			"How far a member's wall clock is ahead of the median of the voters', as this node sees it.",
			c.Offset.Seconds(), "node", c.Node)
	}
	histogram := func(name, help string, h raftstore.Histogram) {
		out.Histogram(name, help, h.Bounds, h.Buckets, h.Sum)
	}
	histogram("batch_operations",
		"Operations in each log entry that this node proposed as the leader.", m.BatchOperations)
	histogram("batch_size_bytes", "Size of each log entry that this node proposed as the leader.", m.BatchBytes)
	histogram("batch_duration_seconds",
		"Time until a log entry that this node proposed was committed and applied.", m.BatchSeconds)
	histogram("batch_wait_duration_seconds",
		"Time that the first operation of a log entry waited until this node proposed the entry.", m.WaitSeconds)
	histogram("apply_duration_seconds", "Time to apply committed log entries.", m.ApplySeconds)
	histogram("voters_round_duration_seconds", "Time until a majority of the voters said that this node still leads, "+
		"which reads wait for, or did not in time.", m.RoundSeconds)
	histogram("log_write_duration_seconds", "Time to append entries to the log and sync it.", m.LogWriteSeconds)
	out.Counter("log_written_bytes_total", "Bytes of log entries appended.", float64(m.LogWriteBytes))
	histogram("flush_duration_seconds", "Time to write changes to the state file and sync it.", m.FlushSeconds)
	out.Counter("flush_written_sessions_total", "Sessions written to the state file.", float64(m.FlushSessions))
	out.Counter("flush_deleted_sessions_total", "Sessions deleted from the state file.", float64(m.FlushDeletes))
}

// Package node exports the Prometheus metrics of a Raft node.
package node

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/cmd/internal/metrics"
	"github.com/distcache/distcache/internal/monitoring/diskfault"
	"github.com/distcache/distcache/raftstore"
)

// A Source provides the status and counters of a Raft node. *raftstore.Store implements it.
type Source interface {
	Status() raftstore.Status
	Metrics() raftstore.Metrics
}

// roles lists the values of the "role" label of distcache_raft_role.
var roles = []raftstore.Role{
	raftstore.RoleLeader, raftstore.RoleFollower, raftstore.RoleCandidate,
	raftstore.RoleJoining, raftstore.RoleRemoved, raftstore.RoleStopped,
}

// notReadyReasons lists the values of the "reason" label of distcache_not_ready; see raftstore.Metrics.NotReady.
var notReadyReasons = []string{"joining", "no-leader", "catching-up", "level", "split", "seal-key", "stopped"}

// Add registers the Raft, storage and disk metrics of source with reg.
func Add(reg prometheus.Registerer, source Source) {
	reg.MustRegister(metrics.Collector(func(out metrics.Out) {
		s := source.Status()
		status(out, s)
		out.Problems(admin.CountNodeProblems(s))
		databases(out, s.Databases.List())
		counts(out, source.Metrics())
	}))
}

func status(out metrics.Out, s raftstore.Status) {
	for _, r := range roles {
		out.Bool("raft_role",
			"1 for this node's current role, 0 for the other roles.", r == s.Role, "role", string(r))
	}
	out.Bool("raft_has_leader", "1 if this node knows the current leader.", s.Leader != "")
	out.Bool("raft_voter", "1 if this node is a voting member.", s.Voter)
	out.Gauge("raft_term", "Current Raft term.", float64(s.Term))
	out.Gauge("raft_last_index", "Index of the last entry in this node's Raft log.", float64(s.LastIndex))
	out.Gauge("raft_commit_index", "Index of the last Raft log entry known to be committed.",
		float64(s.Commit))
	out.Gauge("raft_applied_index",
		"Index of the last Raft log entry applied on this node.", float64(s.Applied))
	out.Gauge("raft_flushed_index",
		"Index of the last Raft log entry flushed to this node's state file.", float64(s.Flushed))
	out.Gauge("raft_lag_entries",
		"Raft log entries that the leader had applied when last queried, but this node has not.",
		float64(s.Lag))
	out.Gauge("raft_level", "Data format level that the cluster currently writes.", float64(s.Level))
	out.Gauge("raft_reads_level", "Highest data format level that this node can read.", float64(s.ReadsLevel))
	out.Bool("raft_level_held",
		"1 if a member's version blocks a newer data format level.",
		s.LevelHeldSince != nil)
	out.Bool("raft_diverged", "1 if this node has detected that members hold different data.",
		s.Divergence != "")
	faults := diskfault.Parse(s.Damage, s.DiskTrouble)
	out.Bool("disk_files_lost", "1 if files that this node uses were deleted, replaced or hidden by a mount.",
		faults.Has(diskfault.Lost))
	out.Bool("state_damaged", "1 if this node has found damage in its state file.", faults.Has(diskfault.Damaged))
	out.Gauge("records", "Unexpired records (Redis and memcached keys). They are included in distcache_sessions.",
		float64(s.Records))
	out.Gauge("records_bytes", "Size of the keys and values of all records.", float64(s.RecordsBytes))
	out.Gauge("sessions_bytes", "Size of the ids and data of all sessions and records.", float64(s.Bytes))
	out.Gauge("sessions_bytes_limit", "Maximum total size of ids and data, or 0 for no limit.", float64(s.MaxBytes))
	out.Gauge("key_memory_bytes", "Estimated memory that the keys take.", float64(s.KeyMemory))
	out.Gauge("key_memory_bytes_limit", "Memory for keys that a quorum has, at which new keys are refused, or 0 "+
		"with -sessions.", float64(s.KeyMemoryLimit))
	out.Gauge("key_memory_largest_bytes", "Estimated memory of the database that takes the most, which is refused "+
		"first.", float64(s.KeyMemoryDBBytes), "db", strconv.Itoa(int(s.KeyMemoryDB)))
	out.Bool("key_memory_small_member", "1 if a member has less memory than a quorum, and the keys nearly fill it.",
		s.KeyMemorySmall != "")
	out.Counter("key_memory_refused_total", "Writes that this node, as the leader, refused because no more keys fit "+
		"in memory.", float64(s.KeyMemoryRefused))
	out.Gauge("log_file_bytes", "Size of the Raft log on disk.", float64(s.LogSize))
	out.Gauge("state_file_bytes", "Size of the state file.", float64(s.StateSize))
	out.Gauge("disk_free_bytes", "Free space on the data directory's disk.", float64(s.DiskFree))
	out.Gauge("disk_reserve_bytes", "Disk space that the node keeps free.", float64(s.DiskReserve))
	out.Gauge("disk_bytes_limit", "Size of the data at which this leader evicts because the disks have no more room, "+
		"or 0.", float64(s.DiskLimit))
	out.Bool("disk_nearly_full", "1 if this node lacks its disk reserve, inodes or room for a snapshot, "+
		"or is the leader and refuses new data because other voters lack space.",
		faults.Has(diskfault.NearlyFull))
	out.Bool("disk_slow", "1 if Raft log writes take longer than -slow-disk.", s.DiskSlow != "")
	out.Gauge("undecryptable_items", "Stored sessions, records and pages that are encrypted with a key ring that "+
		"this node lacks.", float64(s.Undecryptable))
}

func databases(out metrics.Out, list raftstore.Databases) {
	for _, d := range list {
		db := []string{"db", strconv.Itoa(int(d.DB))}
		out.Gauge("database_keys", "Keys in the database.", float64(d.Keys), db...)
		out.Gauge("database_bytes", "Size of the database's keys and values.", float64(d.Bytes), db...)
		out.Gauge("database_keys_limit", "Maximum number of keys, or 0 for no limit.", float64(d.MaxKeys), db...)
		out.Gauge("database_bytes_limit", "Maximum size in bytes, or 0 for no limit.", float64(d.MaxBytes), db...)
		out.Gauge("database_full_ratio", "Used fraction of the database's tightest limit.", d.Full, db...)
		out.Bool("database_kept", "1 if the database's keys are never evicted.", d.Keep, db...)
		out.Counter("database_evicted_total", "Keys evicted from the database.", float64(d.Evicted), db...)
		out.Bool("database_evicting", "1 if, in the last ten minutes, the database has lost keys to the cluster's "+
			"limit, or sets without a TTL to any limit.", d.Evicting != "", db...)
		out.Counter("database_refused_total", "Writes to the database that a limit refused.", float64(d.Refused), db...)
	}
}

func counts(out metrics.Out, m raftstore.Metrics) {
	out.Bool("ready", "1 if this node is ready to serve clients.", m.NotReady == "")
	for _, reason := range notReadyReasons {
		out.Bool("not_ready", "1 for the reason why this node is not ready, 0 for the other reasons.",
			reason == m.NotReady, "reason", reason)
	}
	const members = "Cluster members known to this node, by kind."
	out.Gauge("raft_members", members, float64(m.Voters), "kind", "voter")
	out.Gauge("raft_members", members, float64(m.Nonvoters), "kind", "nonvoter")
	out.Counter("raft_elections_total", "Elections started by this node.", float64(m.Elections))
	out.Counter("raft_leader_changes_total",
		"Leader changes seen by this node, at most one per term.", float64(m.LeaderChanges))
	for name, offset := range m.Clocks {
		out.Gauge("clock_offset_seconds",
			"How far a member's wall clock is ahead of the median of the voters' clocks, as measured by this node.",
			offset.Seconds(), "node", name)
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
		"Time that the first operation of each log entry was queued before this node proposed the entry.",
		m.WaitSeconds)
	histogram("apply_duration_seconds", "Time to apply committed log entries.", m.ApplySeconds)
	histogram("voters_round_duration_seconds", "Duration of the quorum checks that confirm leadership before a "+
		"read, including checks that timed out.", m.RoundSeconds)
	histogram("log_write_duration_seconds", "Time to append entries to the Raft log and fsync it.", m.LogWriteSeconds)
	out.Counter("log_written_bytes_total", "Bytes of log entries appended.", float64(m.LogWriteBytes))
	histogram("flush_duration_seconds", "Time to write changes to the state file and fsync it.", m.FlushSeconds)
	out.Counter("flush_written_sessions_total", "Sessions written to the state file.", float64(m.FlushSessions))
	out.Counter("flush_deleted_sessions_total", "Sessions deleted from the state file.", float64(m.FlushDeletes))
}

// Package diskerrors tests that a failed system call loses nothing. It has only tests, and "make disk-errors" runs the
// long one.
//
// The method is systematic fault injection, as in SQLite's I/O error tests:
//
//  1. An activity, such as a compaction, runs once without a fault. Package syscallfault lists its file system calls.
//  2. For each call and each way in which it can fail, the activity runs again from the same files. That is a case. A
//     ledger records the writes of its clients.
//  3. The disk heals. A node that still runs must accept writes again.
//  4. The node is stopped or killed, and the power is cut. The node must then start, hold every acknowledged write, and
//     accept new writes.
//
// An activity may succeed, fail with an error, or stop its node. These outcomes are wrong: a lost write, a deleted key
// that returns, a command that reports success without having done its job, a hang, a panic, a node that calls its
// intact state file damaged, and a node that does not start again.
//
// No verdict depends on speed. But timing changes the number of some calls, so a case may never reach its call. The
// test counts such cases separately.
//
// # Cases
//
// A case is the Nth call of one kind on one file, an error (EIO or ENOSPC), and a mode: once, lasting, cut or short.
// Package syscallfault describes the modes, and its model of a power cut.
//
// The activities are first-start, restart, writes, trim, compact, own-compaction, purge, backup, slow-backup, restore,
// restore-discard, join, catch-up, send-snapshot, convert-log and recover. Each runs in the configurations bolt and
// wal. The configuration seal repeats five of them with sealed files, and has add-ring, drop-ring and keep-key. In
// keep-key, two commands must refuse to replace the key file. A backup counts only if it restores whole.
//
// Every run covers each call that syncs, renames, truncates, creates, removes or allocates, in every mode. It also
// shortens the first write to each file, and fails each read of a restart, of a snapshot's sender and of a key file.
// The other cases are sampled.
//
// # Settings
//
// Pass these variables to "make disk-errors":
//
//   - SCENARIOS=wal:purge,join,seal selects configurations and activities.
//   - SAMPLE=100 sets the percentage of the other cases, by default 5. Below 100, late calls of a long series are
//     rarer. SEED, by default 1, picks the cases.
//   - CASE='wal:purge fsync n1/wal 1 EIO once' repeats one case, and prints its calls and logs. Each failure prints
//     this setting. CASE=wal:purge injects no fault.
//   - JOBS=4 sets the number of concurrent cases, by default 8 per CPU. Each takes up to 200 MB of /dev/shm.
//   - DISTCACHE_BIN=DIR tests another build's programs. DIR must be absolute.
//
// The test needs Linux 5.19 on amd64, for seccomp's user notifications, but not root. It cannot fail a read through a
// memory mapping.
//
// # Files
//
// The files are:
//
//	sweep_test.go     the settings, and the loop over all cases
//	plan_test.go      the configurations, and the choice of cases
//	trial_test.go     one case, and its verdict
//	node_test.go      a dc_server, with its clients
//	template_test.go  the files from which cases start
//	activity_test.go  the list of activities; the other files hold their steps
package diskerrors

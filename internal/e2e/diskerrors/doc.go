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
// The files are:
//
//	sweep_test.go     the settings, and the loop over all cases
//	plan_test.go      the configurations, and the choice of cases
//	trial_test.go     one case, and its verdict
//	node_test.go      a dc_server, with its clients
//	template_test.go  the files from which cases start
//	activity_test.go  the list of activities; the other files hold their steps
package diskerrors

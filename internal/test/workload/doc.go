// Package workload runs Redis clients against a cluster and checks their responses. The simulation and the soak test
// use it while they inject faults.
//
// A workload repeats a short round. Each round uses new keys and checks its own history, so a write with an unknown
// outcome cannot disturb a later round. The workloads use databases 0 and 3 to 6. They assume that every node runs this
// build, that FLUSHDB is allowed, and that nothing else deletes, evicts or restores their records.
//
// The workloads check these properties:
//
//   - noop: DEL, SREM, RPOP, EXPIRE, SETBIT, reads in scripts and lock releases see every acknowledged write.
//   - reads: Concurrent GET commands of different connections see every acknowledged write. In "make sim", so do the
//     concurrent Load calls of one Go client behind a proxy.
//   - append: Appends to several lists by MULTI or by a script are strictly serializable, and are applied at most once.
//   - queue: Every queued item is delivered exactly once, even when blocked consumers disconnect or the cluster stalls
//     for longer than the timeout.
//   - flush: After FLUSHDB is acknowledged, the keys are gone, even on a node that is joining or was wiped.
//   - seat, dbsize, rename: KEYS and DBSIZE are atomic, both inside transactions and during a concurrent RENAME.
//   - scan: A script's loop over SCAN finds each key once during concurrent RENAMEs, and no key that the script has
//     deleted. A client's loop whose steps read beyond their COUNT misses no key.
//   - backlog: Scripts move each job exactly once from a large list to another large collection.
//   - lookups: Transactions that scout for the pages of a large hash, and loops over HSCAN, see one current state.
//   - longread: An MGET of more than 1,024 keys never sees half of an MSET.
//   - expiring: Such an MGET, and a script that discovers its keys, each see one instant while those keys expire. An
//     expired key never returns.
//   - staged: A transaction above 4 MiB is never visible in part. Only "make sim" runs it.
//   - drain: Commands that shrink a value are accepted on a full disk.
//   - pipeline: Pipelined commands on different keys take effect in order.
//   - messages: Subscribers get every acknowledged message once and in one order, or are disconnected. A message never
//     arrives before the writes of its transaction.
//   - tracking: A client that caches a key is told of every change, even of a change that is concurrent with its read.
//   - bulk: Pipelined reads and memcached gets of many keys see every acknowledged write, in order, and MGET is atomic.
//     In half of the schedules, a proxy omits values as if they exceeded one response.
//   - starvation: A slow script finishes while other clients write its key. This workload runs after the faults have
//     ended.
package workload

// Package powercut tests that a cluster keeps every acknowledged write when all its nodes lose power at once. It has
// only tests, and "make powercut" runs the long one.
//
// The method is block-level record and replay, as in Linux's dm-log-writes:
//
//  1. Three nodes run in one QEMU guest and share one ext4 disk. QEMU appends each write and each flush of that disk to
//     a file, the write log.
//  2. Clients on the host keep a ledger. It notes how long the write log was when each of their writes was sent, and
//     when it was acknowledged.
//  3. For a moment in the write log, the test rebuilds the disk as a power cut would have left it. Everything before
//     the last flush is there. Of the later blocks, which were only in the disk's cache, a random part is there.
//  4. The test replays the file system's journal, and starts three nodes on the host from the files. The nodes must
//     start, agree with each other, and hold every write that was acknowledged before the moment. No file may hold data
//     that a purge had erased by then.
//
// Two controls show that these checks can fail: in one the file system ignores fsync, and in the other it sends no
// flushes to the disk. The test does not model a disk that tears a block of 4 KiB, or that lies about a flush.
//
// The activities are the first start, writes, a compaction, a restore, snapshot installations and a purge, each in the
// scenarios bolt and wal. The scenario seal also adds and drops a key ring, and the scenario freelist has state files
// large enough to store their freelists. SCENARIOS=wal:snapshot,seal selects a part. MOMENTS sets the number of power
// cuts per activity, by default 20.
//
// "make disk-requests" uses the same guest to count the read requests of a node with little memory. "make test"
// passes the flags of both tests' nodes to "dc_server -check".
//
// The tests need neither root nor hardware virtualization. They need Debian's packages qemu-system-x86, busybox,
// e2fsprogs and linux-image-cloud-amd64. The kernel's package may be unpacked with "dpkg -x" instead of installed;
// KERNEL=DIR then names its directory.
package powercut

// Package offline works on the files of a [raftstore.Store] without opening the node: its data directory, its key file
// and its backups. The commands of dc_admin that need no running node are built on it.
//
//   - [Recover] restarts a cluster that has permanently lost its quorum, and [Rejoin] a node that has diverged.
//     [ConvertLog] changes the format of the Raft log. These functions need a stopped node, and lock its directory.
//   - [CreateSealKey], [AddSealRing], [DropSealRing], [MergeSealKey] and [ShowSealKey] manage the key file for
//     encryption at rest.
//   - [ReadBackup] verifies a backup.
//   - [CheckDir], [InUse], [NodeName] and [NodeLevel] inspect a data directory, and change nothing.
//
// ErrInUse, ErrForeign, ErrLeft and the other errors that these comments name are those of package raftstore, unless
// this package declares them. "Open" means [raftstore.Open].
package offline

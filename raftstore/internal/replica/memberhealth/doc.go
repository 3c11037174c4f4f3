// Package memberhealth tracks the latest clock, disk and memory reports of a cluster's members, which arrive once per
// second. From the reports it derives the median of the voters' clocks, which disks are nearly full or slow, whether
// the leader may accept new data, and which voter should take over from the leader.
//
// # When a leader hands over
//
// A leader hands over to the voter that would commit fastest (successor.go) in these cases:
//
//   - It knows of damage in its files.
//   - Its disk is nearly full, or slow. A disk is slow if a write to the Raft log takes more than a third of
//     -slow-disk, by default 167 of 500 ms. The successor's disk must then be at least twice as fast. A node that has
//     just handed over does not do so again because of its disk for a minute.
//   - It is far: its round trip to a quorum exceeds twice that of another voter, plus 10 ms (distance.go). Its status
//     then has the field "far".
//
// A leader with bad links (stall.go) cannot send its last entries to a successor, so it steps down and lets the voters
// hold an election. It is sometimes elected again, and has to step down once more.
package memberhealth

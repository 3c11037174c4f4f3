package raftstore

import "time"

// MarkTerminating announces that this node will be stopped as soon as the cluster can spare it, so that other nodes
// that are about to stop do not count on it. The node keeps serving, and reports the time of the first call as
// [Process.TerminatingSince] until it is closed.
func (s *Store) MarkTerminating() { s.terminatingSince.CompareAndSwap(nil, new(time.Now().UTC())) }

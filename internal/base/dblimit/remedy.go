package dblimit

import (
	"slices"
	"strings"
)

// These are the ways to raise a limit of the cluster, as [Database.Evicting] and [Database.Refusing] give them.
const (
	RaiseSessions = "raise -sessions on every node"
	RaiseMaxBytes = "raise -max-bytes on every node if the disks have room"
	enlargeDisks  = "enlarge the disks"
)

// DiskLimitRemedy is what to do when the data have outgrown the disks.
const DiskLimitRemedy = enlargeDisks + ", or give the cache a lower limit with dc_admin limit"

// AtDiskLimit returns a copy of list with the remedies for a cluster whose disks limit its size. The state machine
// cannot choose them, because the disk limit looks like -max-bytes in the Raft log.
func AtDiskLimit(list Databases) Databases {
	list = slices.Clone(list)
	for i := range list {
		d := &list[i]
		d.Evicting = strings.ReplaceAll(d.Evicting, RaiseMaxBytes, enlargeDisks)
		d.Refusing = strings.ReplaceAll(d.Refusing, RaiseMaxBytes, enlargeDisks)
	}
	return list
}

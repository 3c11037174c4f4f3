package dblimit

// These are the ways to raise a limit of the cluster, as [Database.Evicting] and [Database.Refusing] give them.
const (
	RaiseSessions = "raise -sessions on every node"
	RaiseMaxBytes = "raise -max-bytes on every node if the disks have room"
	EnlargeDisks  = "enlarge the disks"
)

// DiskLimitRemedy is what to do when the data have outgrown the disks.
const DiskLimitRemedy = EnlargeDisks + ", or give the cache a lower limit with dc_admin limit"

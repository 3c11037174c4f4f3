package errs

// QuorumFirst ends every message that advises emptying a data directory. Without a quorum, the other nodes cannot give
// the data back.
const QuorumFirst = `. Before you empty a cluster's node, check with "dc_admin members" that the others have a quorum`

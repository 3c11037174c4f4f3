package wire

// PeerPort is the payload with which a node's peer port (its port for traffic within the cluster) responds to a HAVE
// with an empty session ID. It tells a client that it has connected to the wrong port. A status is only one byte long,
// so a client that does not recognize this text treats it as a protocol violation.
const PeerPort = "nodes of a cluster talk to each other on this port, which is not for clients"

package wire

// PeerPort is the text that tells a client that it has connected to the wrong port: a node's peer port, which is for
// traffic within the cluster. The peer port sends this text in response to a HAVE request with an empty session ID.
//
// A normal HAVE response is one byte long, so a client that does not know this text reports a protocol violation.
const PeerPort = "nodes of a cluster talk to each other on this port, which is not for clients"

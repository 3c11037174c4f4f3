package raftnode

// IsHandingOver reports whether the node refrains from starting elections, because it waits for its successor to win.
func (n *Node) IsHandingOver() bool { return n.handingOver.Load() }

//go:build !race

package raftstore

// simLeftOut lists the faults that "go test" skips. Without the race detector it skips none.
const simLeftOut = ""

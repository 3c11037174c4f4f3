package raftstore

import (
	"sync"
	"sync/atomic"
)

// What a node does with itself for long, in words.
const (
	taskJoin    = "joining a cluster"
	taskLeave   = "leaving its cluster"
	taskCompact = "compacting its files"
)

// claims keep apart what must not run at the same time: Join and Leave, which change what this node is, and Compact,
// which works on its files.
type maintenanceLock struct {
	maintenanceMu sync.Mutex
	task          atomic.Pointer[string] // which of them holds changing
}

// claim locks changing for what must not run beside the others that do, and notes which it is.
func (l *maintenanceLock) beginMaintenance(task string) error {
	if !l.maintenanceMu.TryLock() {
		return refuse("%s", busyMessage(l.maintenanceTask()))
	}
	l.task.Store(&task)
	return nil
}

func (l *maintenanceLock) endMaintenance() {
	l.task.Store(nil)
	l.maintenanceMu.Unlock()
}

// maintenanceTask is what the node is doing with itself, empty if nothing.
func (l *maintenanceLock) maintenanceTask() string {
	if what := l.task.Load(); what != nil {
		return *what
	}
	return ""
}

// busy says why a claim is refused.
func busyMessage(task string) string {
	switch task {
	case taskCompact:
		return "this node is " + task + "; stopping the node ends that, harmlessly"
	case "":
		return "this node looks whether it still is a member of its cluster; ask again in a moment"
	}
	return "this node is " + task
}

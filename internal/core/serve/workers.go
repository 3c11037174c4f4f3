package serve

import "sync"

// A task is a unit of work for a worker goroutine, such as serving a connection, executing a request or writing
// responses.
type task interface{ run() }

// workers runs each task on a new goroutine, and can wait for all of them.
type workers struct {
	mu      sync.Mutex
	closed  bool
	running sync.WaitGroup
}

// run starts the task t, and does not wait for it. Once close has been called, nothing waits for t. That happens only
// when the store responds after the client's connection has closed.
func (w *workers) run(t task) {
	w.mu.Lock()
	counted := !w.closed
	if counted {
		w.running.Add(1)
	}
	w.mu.Unlock()
	go func() {
		if counted {
			defer w.running.Done()
		}
		t.run()
	}()
}

// close waits for the tasks that have been started. It may be called more than once.
func (w *workers) close() {
	w.mu.Lock()
	w.closed = true
	w.mu.Unlock()
	w.running.Wait()
}

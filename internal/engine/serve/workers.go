package serve

import (
	"sync"
	"time"
)

// A task is a unit of work for a worker goroutine, such as serving a connection, executing a request or writing
// responses.
type task interface{ run() }

// workerIdle is roughly how long an idle worker goroutine is kept before it exits.
const workerIdle = 10 * time.Second

// workers is a goroutine pool. Reusing goroutines avoids growing a new stack for each task. Idle workers are reused in
// LIFO order, so surplus workers stay idle and eventually exit.
//
// Without the pool, a short script costs 1.2 to 1.3 times the CPU time on a single node, because its stack is deep. It
// costs 1.05 to 1.2 times as much on three nodes together. A GET or SET costs about 1.05 times as much.
type workers struct {
	wg sync.WaitGroup // counts the worker goroutines

	mu   sync.Mutex
	idle []*worker
	// unused is the number of workers that have stayed idle since the last call of the trim method. The next call of
	// trim stops that many workers.
	unused int
	timer  *time.Timer
	armed  bool
	closed bool
}

type worker struct{ tasks chan task }

// run starts the task t on an idle or new worker, and does not wait for t. If the pool is already closed, t runs on a
// plain goroutine that nothing waits for. That happens only when the store responds after the client's connection has
// closed.
func (p *workers) run(t task) {
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		go t.run()
		return
	}
	if n := len(p.idle) - 1; n >= 0 {
		w := p.idle[n]
		p.idle[n] = nil
		p.idle = p.idle[:n]
		p.unused = min(p.unused, n)
		p.mu.Unlock()
		w.tasks <- t // never blocks: an idle worker's channel is empty
		return
	}
	p.wg.Add(1)
	p.mu.Unlock()
	go p.work(&worker{tasks: make(chan task, 1)}, t)
}

func (p *workers) work(w *worker, t task) {
	defer p.wg.Done()
	for ok := true; ok; {
		t.run()
		t = nil
		if !p.park(w) {
			return
		}
		t, ok = <-w.tasks
	}
}

func (p *workers) park(w *worker) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return false
	}
	p.idle = append(p.idle, w)
	if !p.armed {
		p.armed = true
		p.unused = 0
		if p.timer == nil {
			p.timer = time.AfterFunc(workerIdle, p.trim)
		} else {
			p.timer.Reset(workerIdle)
		}
	}
	return true
}

// trim stops the workers that have stayed idle since the previous call of trim.
func (p *workers) trim() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return
	}
	for _, w := range p.idle[:p.unused] {
		close(w.tasks)
	}
	n := copy(p.idle, p.idle[p.unused:])
	clear(p.idle[n:])
	p.idle = p.idle[:n]
	p.unused = n
	p.armed = n > 0
	if p.armed {
		p.timer.Reset(workerIdle)
	}
}

// close stops the idle workers, and makes busy workers exit after their current task. It does not wait for them.
func (p *workers) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return
	}
	p.closed = true
	if p.timer != nil {
		p.timer.Stop()
	}
	for _, w := range p.idle {
		close(w.tasks)
	}
	p.idle = nil
}

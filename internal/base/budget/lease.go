package budget

import "context"

// A Lease is the memory of one request. Get one from [Pool.Lease]. Only one goroutine may use it at a time.
type Lease struct {
	pool   *Pool
	used   int    // bytes charged by the request
	held   int    // bytes taken from the pool
	wanted int    // what used would have been after the largest charge that failed with ErrBusy
	ticket uint64 // the request's age; 0 until it first needs the pool
}

// Grow charges n bytes that the request is about to allocate. It never waits. After [ErrBusy] the request may roll back
// and call [Lease.Wait]. The only other error is [ErrTooLarge].
func (l *Lease) Grow(n int) error {
	if n <= max(l.held, Allowance)-l.used {
		l.used += n
		return nil
	}
	return l.growPool(n)
}

func (l *Lease) growPool(n int) error {
	if n > l.pool.limit-l.used {
		return ErrTooLarge
	}
	total := l.used + n
	held := total + min(Allowance, l.pool.limit-total) // so that a series of small charges rarely locks the pool
	if !l.pool.try(held-l.held, held, &l.ticket) {
		l.wanted = max(l.wanted, total)
		return ErrBusy
	}
	l.used, l.held = total, held
	return nil
}

// Prepare takes the memory for later charges of n bytes, for a request that only estimates its needs. It never waits.
// The error is [ErrBusy], as for Grow. An estimate that exceeds the pool is ignored.
func (l *Lease) Prepare(n int) error {
	switch err := l.Grow(n); err {
	case nil:
		l.Shrink(n)
	case ErrBusy:
		return err
	}
	return nil
}

// Shrink cancels a charge of n bytes. The memory stays with the lease for later charges.
func (l *Lease) Shrink(n int) { l.used -= n }

// Used returns the number of bytes that are charged.
func (l *Lease) Used() int { return l.used }

// Wait releases the lease, and then waits until it holds enough for the charge that has failed. The request must have
// dropped all that it had charged. Wait asks for up to twice as much, so that a request runs again only a few times.
// The error is [ErrBusy].
func (l *Lease) Wait(ctx context.Context) error {
	n := max(l.wanted, min(2*l.wanted, l.pool.limit/4*3))
	l.Release()
	if err := l.pool.wait(ctx, n, l.ticket); err != nil {
		return err
	}
	l.held = n
	return nil
}

// Detach releases the lease except for up to n bytes, and returns their number. They pass to the caller, who returns
// them with [Pool.Give].
func (l *Lease) Detach(n int) int {
	n = min(n, l.held)
	l.held -= n
	l.Release()
	return n
}

// Release returns all memory of the lease to the pool. The lease may be used again.
func (l *Lease) Release() {
	l.pool.Give(l.held)
	l.used, l.held, l.wanted = 0, 0, 0
}

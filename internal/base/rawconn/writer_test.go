package rawconn

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"
)

// A fakeDestination is a Destination that records the bytes written to it. WriteNow accepts a limited number of bytes,
// and Write accepts the rest.
type fakeDestination struct {
	mu          sync.Mutex
	got         []byte
	bufferSpace int // the number of bytes that WriteNow still accepts
	fail        error
	deadline    time.Time
}

func (o *fakeDestination) WriteNow(b []byte) int {
	o.mu.Lock()
	defer o.mu.Unlock()
	n := min(len(b), o.bufferSpace)
	if !o.deadline.IsZero() {
		n = 0 // Write nothing if a write deadline is set, as if the deadline had expired.
	}
	o.bufferSpace -= n
	o.got = append(o.got, b[:n]...)
	return n
}

func (o *fakeDestination) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case o.fail != nil:
		return 1, o.fail
	case o.deadline.IsZero():
		return 0, errors.New("no deadline")
	case len(b) > writeSize:
		return 0, errors.New("write exceeds writeSize")
	}
	o.got = append(o.got, b...)
	return len(b), nil
}

func (o *fakeDestination) SetWriteDeadline(t time.Time) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.deadline = t
	return nil
}

// A fakeSource is a Source to which several goroutines append data.
type fakeSource struct {
	mu    sync.Mutex
	w     Writer
	next  []byte
	taken int
	wrote int
	err   error
}

func (k *fakeSource) Take() []byte {
	if k.err != nil || len(k.next) == 0 {
		return nil
	}
	b := k.next
	k.next, k.taken = nil, len(b)
	return b
}

func (k *fakeSource) Wrote(n int, err error) {
	k.wrote += n
	if k.err = err; err == nil && n != k.taken {
		k.err = fmt.Errorf("%d bytes written of %d, no error", n, k.taken)
	}
}

// TestWriter checks that data added by concurrent goroutines is written completely and in order, with any mix of Flush,
// FlushNow and Claim.
func TestWriter(t *testing.T) {
	o, k := new(fakeDestination), new(fakeSource)
	k.w.Init(o, time.Minute, &k.mu, k)
	var want []byte
	var wg sync.WaitGroup
	for n := range 1000 {
		wg.Go(func() {
			k.mu.Lock()
			defer k.mu.Unlock()
			chunk := make([]byte, 1+n*21)
			for i := range chunk {
				chunk[i] = byte(n)
			}
			k.next, want = append(k.next, chunk...), append(want, chunk...)
			switch n % 3 {
			case 0:
				k.w.Flush()
			case 1:
				if k.w.Claim() {
					k.w.Resume()
				}
			case 2:
				o.mu.Lock()
				o.bufferSpace = n
				o.mu.Unlock()
				if !k.w.FlushNow() {
					wg.Go(func() {
						k.mu.Lock()
						defer k.mu.Unlock()
						k.w.Resume()
					})
				}
			}
		})
	}
	wg.Wait()
	if k.err != nil || k.wrote != len(want) || string(o.got) != string(want) {
		t.Errorf("%d bytes arrived, %d were counted, of %d; %v", len(o.got), k.wrote, len(want), k.err)
	}
	if k.w.Busy() {
		t.Error("the Writer is still busy after all writes")
	}
}

// TestWriterFails checks that a write error is reported with the number of bytes written before it, and that nothing is
// written afterwards.
func TestWriterFails(t *testing.T) {
	o, k := &fakeDestination{fail: os.ErrDeadlineExceeded}, &fakeSource{next: make([]byte, 3*writeSize)}
	k.w.Init(o, time.Minute, &k.mu, k)
	k.mu.Lock()
	defer k.mu.Unlock()
	o.bufferSpace = 10
	if k.w.FlushNow() {
		t.Error("FlushNow returned true, want a partial write")
	}
	k.w.Resume()
	if k.err != os.ErrDeadlineExceeded || k.wrote != 11 || k.w.Busy() {
		t.Errorf("%d bytes, %v, busy %v", k.wrote, k.err, k.w.Busy())
	}
	k.next = []byte("more")
	if k.w.Flush(); k.wrote != 11 {
		t.Error("the Writer kept writing after an error")
	}
}

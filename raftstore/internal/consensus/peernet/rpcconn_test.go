package peernet

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// newScannedPipe returns the two ends of an in-memory connection. Data written to the first end can be read from the
// second end, which validates the data as Raft requests.
func newScannedPipe(turns *largeRPCSlots) (there net.Conn, here *rpcConn) {
	there, nc := net.Pipe()
	return there, &rpcConn{Conn: nc, scan: newScanner(scannedID, roomFor(1<<20)),
		slots: func() chan struct{} { return turns.members }, refuse: func(error) {}}
}

// TestRequestStopsMidway checks that a connection times out if the sender stalls in the middle of a request, but may
// stay idle between requests.
func TestRequestStopsMidway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, b := range requests(t) {
			there, here := newScannedPipe(newLargeRPCSlots())
			go func() {
				there.Write(b)
				time.Sleep(time.Hour)
				there.Write(b[:len(b)-1])
			}()
			n, err := io.Copy(io.Discard, here)
			if want := int64(2*len(b) - 1); n != want || !isTimeout(err) {
				t.Errorf("%s: read %d of %d bytes, %v", name, n, want, err)
			}
			there.Close()
			here.Close()
		}
	})
}

// TestSnapshotStops checks that a stalled snapshot transfer times out within seconds, because Raft handles nothing else
// meanwhile. Time spent writing to the local disk does not count, and trickling single bytes does not extend the
// deadline.
func TestSnapshotStops(t *testing.T) {
	const size = 5 * pieceSize
	b := binary.BigEndian.AppendUint32(append(header(rpcInstallSnapshot, 2), "\xa4Size\xce"...), size)
	for name, c := range map[string]struct {
		piece, taken int
		disk         io.Writer
	}{
		"after a while": {pieceSize, len(b) + size - 1, slowWriter{}},
		"at once":       {1, 0, io.Discard},
	} {
		synctest.Test(t, func(t *testing.T) {
			there, here := newScannedPipe(newLargeRPCSlots())
			defer there.Close()
			defer here.Close()
			last := make(chan time.Time, 1)
			go func() {
				there.Write(b)
				for piece := range slices.Chunk(make([]byte, size-1), c.piece) {
					if _, err := there.Write(piece); err != nil {
						break
					}
					time.Sleep(pieceTimeout - time.Second)
				}
				last <- time.Now()
			}()
			n, err := io.Copy(c.disk, here)
			here.Close()
			if waited := time.Since(<-last); n < int64(c.taken) || !isTimeout(err) || waited > 3*pieceTimeout {
				t.Errorf("it stops %s: read %d of %d bytes, %v, %s after the last", name, n, c.taken, err, waited)
			}
		})
	}
}

// slowWriter is an io.Writer that simulates a very slow disk.
type slowWriter struct{}

func (slowWriter) Write(b []byte) (int, error) {
	time.Sleep(2 * pieceTimeout)
	return len(b), nil
}

// TestLargeRequestsAreLimited checks that at most largeRPCs large requests are read concurrently, and that a slot is
// released after the response or when the connection closes.
func TestLargeRequestsAreLimited(t *testing.T) {
	long := append(header(0, 2), 0xa1, 'x', 0xc6, 0, 0x20, 0, 0)
	synctest.Test(t, func(t *testing.T) {
		turns := newLargeRPCSlots()
		done := make(chan int, 10)
		var conns []*rpcConn
		for i := range largeRPCs + 1 {
			there, here := newScannedPipe(turns)
			defer there.Close()
			defer here.Close()
			conns = append(conns, here)
			go there.Write(append(bytes.Clone(long), make([]byte, 0x200000)...))
			go func() {
				_, err := io.CopyN(io.Discard, here, int64(len(long)+0x200000))
				if err == nil {
					done <- i
				}
			}()
			synctest.Wait()
		}
		if len(done) != largeRPCs {
			t.Fatalf("%d requests were read at once, want %d", len(done), largeRPCs)
		}
		// Call Read again on a connection whose request is complete, as Raft does after responding. That releases the
		// connection's slot, so that a waiting large request can proceed.
		go conns[<-done].Read(make([]byte, 1))
		synctest.Wait()
		if len(done) != largeRPCs {
			t.Errorf("the next request did not get the free slot")
		}
		for _, c := range conns {
			c.Close()
		}
		if n := len(turns.members); n != 0 {
			t.Errorf("%d slots were not released", n)
		}
	})
}

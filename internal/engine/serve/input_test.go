package serve

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/test/testutil"
)

// A measuringSession reports one line, in a slice with the capacity of the read buffer, and then closes the connection.
type measuringSession struct{ lines chan<- []byte }

func (s measuringSession) Next(b []byte) (int, error) {
	if !bytes.HasSuffix(b, []byte("\n")) {
		return 0, nil
	}
	s.lines <- append(make([]byte, 0, cap(b)), b...)
	return 0, io.EOF
}

// TestBorrowedBufferFitsItsRequest checks that a connection that borrows from the budget allocates only what its
// request needs. A buffer for the largest request can be twice what a shrunken budget accounts for.
func TestBorrowedBufferFitsItsRequest(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		lines := make(chan []byte, 1)
		s := newServer(t, Config{
			Open:       func(*Conn) Session { return measuringSession{lines} },
			MaxMessage: maxLine,
			Limits:     Limits{MaxHeld: 16 << 10},
		})
		memory := budget.New(10 * maxLine) // Its pool for input holds one request, so borrowing twice would fail.
		s.SetBudget(memory)
		c := dialPipe(s)
		defer c.Close()

		request := append(bytes.Repeat([]byte("0123456789"), 20_000), '\n')
		_, err := c.Write(request[:len(request)-1])
		testutil.OK(t, err)
		synctest.Wait()
		if got := memory.Input.Used(); got != maxLine {
			t.Errorf("the connection has borrowed %d bytes, want %d", got, maxLine)
		}
		_, err = c.Write([]byte("\n"))
		testutil.OK(t, err)
		if got := <-lines; !bytes.Equal(got, request) || cap(got) > 2*len(request) {
			t.Errorf("got %d bytes in a buffer of %d, want the %d bytes of the request in at most twice that", len(got),
				cap(got), len(request))
		}
		testutil.Eventually(t, "the memory is returned", func() bool { return memory.Used() == 0 })
	})
}

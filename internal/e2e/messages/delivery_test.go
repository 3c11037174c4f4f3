package messages

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/testkit/fronttest"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/internal/testkit/workload"
)

const (
	sliceTime    = 300 * time.Millisecond // duration of one measurement in one round
	publishers   = 64                     // concurrent publishers while throughput is measured
	messageBytes = 100
	pipelineSize = 100 // PUBLISH commands per pipeline
	handovers    = 25  // LPUSH commands per round
	// blockTime is how long a BRPOP gets to find its list empty, before the LPUSH is sent.
	blockTime = 10 * time.Millisecond

	channel     = "news"
	handoverRow = "LPUSH to BRPOP / LPUSH"
)

// message returns a message whose last byte is the number of its publisher.
func message(publisher int) string {
	return strings.Repeat("x", messageBytes-1) + string([]byte{byte(publisher)})
}

// subscribe subscribes connection i to the channel name(i), and waits for the confirmations.
func (s *system) subscribe(conns []*workload.Conn, name func(i int) string) {
	for i, conn := range conns {
		testutil.OK(s.t, conn.Send([]string{"SUBSCRIBE", name(i)}))
	}
	for _, conn := range conns {
		_, err := conn.Receive()
		testutil.OK(s.t, err)
	}
}

// A fanOut tracks the delivery of one message per publisher to all subscribers.
type fanOut struct {
	subscribers int32
	pending     [publishers]atomic.Int32  // pending counts the subscribers that still lack a publisher's message.
	delivered   [publishers]chan struct{} // delivered gets a signal when the last subscriber has the message.
}

// measureFanOut measures the latency with one publisher, and the throughput with many. A publisher sends its next
// message when all subscribers have its previous message, so undelivered messages never count.
func (s *system) measureFanOut(subscribers int) {
	f := &fanOut{subscribers: int32(subscribers)}
	for i := range f.delivered {
		f.delivered[i] = make(chan struct{}, 1)
	}
	var reading sync.WaitGroup
	defer reading.Wait()
	readers, closeReaders := s.dial(s.consumers, subscribers)
	defer closeReaders()
	s.subscribe(readers, func(int) string { return channel })
	for _, conn := range readers {
		reading.Go(func() { f.receive(conn) })
	}
	writers, closeWriters := s.dial(s.producers, publishers)
	defer closeWriters()

	latencies, err := f.publish(writers[0], 0)
	testutil.OK(s.t, err)
	s.record(fmt.Sprintf("fan-out to %d: ms until the last has a message", subscribers), median(latencies))

	var writing sync.WaitGroup
	var sent atomic.Int64
	errs, began := make([]error, publishers), time.Now()
	for i, conn := range writers {
		writing.Go(func() {
			latencies, err := f.publish(conn, i)
			sent.Add(int64(len(latencies)))
			errs[i] = err
		})
	}
	writing.Wait()
	testutil.OK(s.t, errors.Join(errs...))
	s.record(fmt.Sprintf("fan-out to %d: messages per second", subscribers),
		float64(sent.Load())/time.Since(began).Seconds())
}

// receive counts the messages of one subscriber until its connection is closed. It does not parse the messages, so that
// it leaves the CPUs to the servers.
func (f *fanOut) receive(conn *workload.Conn) {
	frame := []byte(fronttest.Command("message", channel, message(0)))
	for {
		if _, err := io.ReadFull(conn, frame); err != nil {
			return
		}
		if publisher := frame[len(frame)-len("0\r\n")]; f.pending[publisher].Add(-1) == 0 {
			f.delivered[publisher] <- struct{}{}
		}
	}
}

// publish sends messages for sliceTime, and returns the milliseconds that each took to reach all subscribers.
func (f *fanOut) publish(conn *workload.Conn, publisher int) (latencies []float64, err error) {
	text, hung := message(publisher), time.After(testutil.Timeout)
	for start := time.Now(); time.Since(start) < sliceTime; {
		f.pending[publisher].Store(f.subscribers)
		began := time.Now()
		if err := conn.Send([]string{"PUBLISH", channel, text}); err != nil {
			return nil, err
		}
		select {
		case <-f.delivered[publisher]:
			latencies = append(latencies, millisecondsSince(began))
		case <-hung:
			err = fmt.Errorf("%d subscribers did not get a message", f.pending[publisher].Load())
		}
		if _, refused := conn.Receive(); err != nil || refused != nil {
			return nil, errors.Join(err, refused)
		}
	}
	return latencies, nil
}

// measurePipeline measures the throughput of pipelined PUBLISH commands on one connection, without subscribers.
func (s *system) measurePipeline() {
	conns, closeAll := s.dial(s.producers, 1)
	defer closeAll()
	pipeline := slices.Repeat([][]string{{"PUBLISH", "unheard", message(0)}}, pipelineSize)
	sent, began := 0, time.Now()
	for ; time.Since(began) < sliceTime; sent += pipelineSize {
		testutil.OK(s.t, conns[0].Send(pipeline...))
		for range pipeline {
			_, err := conns[0].Receive()
			testutil.OK(s.t, err)
		}
	}
	s.record("pipelined PUBLISH on one connection, per second", float64(sent)/time.Since(began).Seconds())
}

// measureHandover measures the time from sending an LPUSH to its own reply, and to the reply of a waiting BRPOP.
func (s *system) measureHandover() {
	pusher, closePusher := s.dial(s.producers, 1)
	defer closePusher()
	popper, closePopper := s.dial(s.consumers, 1)
	defer closePopper()
	var pushed, popped []float64
	for range handovers {
		testutil.OK(s.t, popper[0].Send([]string{"BRPOP", "jobs", "0"}))
		time.Sleep(blockTime)
		began, popError := time.Now(), make(chan error, 1)
		go func() {
			_, err := popper[0].Receive()
			popped = append(popped, millisecondsSince(began))
			popError <- err
		}()
		_, err := pusher[0].Do("LPUSH", "jobs", message(0))
		pushed = append(pushed, millisecondsSince(began))
		testutil.OK(s.t, err)
		testutil.OK(s.t, <-popError)
	}
	s.record("LPUSH, ms", median(pushed))
	s.record("LPUSH to BRPOP, ms", median(popped))
	s.record(handoverRow, median(popped)/median(pushed))
}

func millisecondsSince(t time.Time) float64 { return time.Since(t).Seconds() * 1000 }

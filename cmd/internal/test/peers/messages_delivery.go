package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/test/fronttest"
	redisconn "github.com/distcache/distcache/internal/test/workload"
)

const (
	sliceTime    = 300 * time.Millisecond // duration of one measurement in one round
	publishers   = 64                     // concurrent publishers while throughput is measured
	messageBytes = 100
	pipelineSize = 100 // PUBLISH commands per pipeline
	handovers    = 25  // LPUSH commands per round
	// blockTime is how long a BRPOP gets to find its list empty, before the LPUSH is sent.
	blockTime = 10 * time.Millisecond

	channel = "news"
)

// message returns a message whose last byte is the number of its publisher.
func message(publisher int) string {
	return strings.Repeat("x", messageBytes-1) + string([]byte{byte(publisher)})
}

// subscribe subscribes connection i to the channel name(i), and waits for the confirmations.
func (s *system) subscribe(conns []*redisconn.Conn, name func(i int) string) {
	for i, conn := range conns {
		s.check(conn.Send([]string{"SUBSCRIBE", name(i)}))
	}
	for _, conn := range conns {
		_, err := conn.Receive()
		s.check(err)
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
func (s *system) measureFanOut(t *comparison, subscribers int) {
	f := &fanOut{subscribers: int32(subscribers)}
	for i := range f.delivered {
		f.delivered[i] = make(chan struct{}, 1)
	}
	var reading sync.WaitGroup
	s.cleanup(reading.Wait)
	readers := s.dial(s.consumers, subscribers)
	s.subscribe(readers, func(int) string { return channel })
	for _, conn := range readers {
		reading.Go(func() { f.receive(conn) })
	}
	writers, what := s.dial(s.producers, publishers), fmt.Sprint("fan-out to ", subscribers)

	latencies, err := f.publish(writers[0], 0)
	s.check(err)
	t.add(s.name, what+": ms until the last has a message", newSpread(latencies).median)

	s.meter(t, s.name, what, func() float64 {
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
		s.check(errors.Join(errs...))
		t.add(s.name, what+": messages per second", float64(sent.Load())/time.Since(began).Seconds())
		return float64(sent.Load())
	})
}

// receive counts the messages of one subscriber until its connection is closed. It does not parse the messages, so that
// it leaves the CPUs to the servers.
func (f *fanOut) receive(conn *redisconn.Conn) {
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
func (f *fanOut) publish(conn *redisconn.Conn, publisher int) (latencies []float64, err error) {
	text, hung := message(publisher), time.After(stepTimeout)
	for start := time.Now(); latencies == nil || time.Since(start) < sliceTime; {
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
func (s *system) measurePipeline(t *comparison) {
	conn := s.dial(s.producers, 1)[0]
	pipeline := slices.Repeat([][]string{{"PUBLISH", "unheard", message(0)}}, pipelineSize)
	s.meter(t, s.name, "pipelined PUBLISH", func() (sent float64) {
		began := time.Now()
		for ; time.Since(began) < sliceTime; sent += pipelineSize {
			s.check(conn.Send(pipeline...))
			for range pipeline {
				_, err := conn.Receive()
				s.check(err)
			}
		}
		t.add(s.name, "pipelined PUBLISH: per second on one connection", sent/time.Since(began).Seconds())
		return sent
	})
}

// measureHandover measures the time from sending an LPUSH to its own reply, and to the reply of a waiting BRPOP.
func (s *system) measureHandover(t *comparison) {
	pusher := s.dial(s.producers, 1)[0]
	popper := s.dial(s.consumers, 1)[0]
	machine := readMachineTime()
	var pushed, popped []float64
	for range handovers {
		s.check(popper.Send([]string{"BRPOP", "jobs", "0"}))
		s.sleep(blockTime)
		began, popError := time.Now(), make(chan error, 1)
		go func() {
			_, err := popper.Receive()
			popped = append(popped, millisecondsSince(began))
			popError <- err
		}()
		_, err := pusher.Do("LPUSH", "jobs", message(0))
		pushed = append(pushed, millisecondsSince(began))
		s.check(err)
		s.check(<-popError)
	}
	push, pop := newSpread(pushed).median, newSpread(popped).median
	t.add(s.name, "LPUSH, ms", push)
	t.add(s.name, "LPUSH to BRPOP, ms", pop)
	t.add(s.name, "LPUSH to BRPOP ÷ LPUSH", pop/push)
	t.addWithheld(s.name, "LPUSH to BRPOP", readMachineTime().since(machine).withheld())
}

func millisecondsSince(t time.Time) float64 { return time.Since(t).Seconds() * 1000 }

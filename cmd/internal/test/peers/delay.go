package main

import (
	"io"
	"net"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/cmd/internal/test/delaynet"
)

const maxDelay = 100 * time.Millisecond

// delayFlag adds the flag -delay, which sets the round-trip time of a network.
func delayFlag(set *config.Set, p *time.Duration) {
	set.Func("delay", "DURATION", "a duration from 0 to "+maxDelay.String()+", such as 2ms", p.String(),
		"round-trip time to add to every connection to a server; proxies count as local to their clients",
		func(text string) (err error) {
			if *p, err = config.ParseDuration(text); err == nil && (*p < 0 || *p > maxDelay) {
				err = config.ErrInvalidValue
			}
			return err
		})
}

// calibrateDelay returns the delay with which a round trip takes the time want. The relays and the loopback add time of
// their own, which matters below a millisecond. The correction is at most half of want, in case the machine is busy.
func (l *lab) calibrateDelay(want time.Duration) time.Duration {
	overhead := l.measureRoundTrip(want) - want
	return want - min(overhead, want/2)
}

// measureRoundTrip returns the median time in which a byte travels there and back on a network with the given delay.
func (l *lab) measureRoundTrip(delay time.Duration) time.Duration {
	const probes = 200
	network := delaynet.New(delay)
	defer network.Close()
	listen, public, err := network.Addresses(1)
	l.check(err)
	listener, err := net.Listen("tcp", listen[0])
	l.check(err)
	defer listener.Close()
	go echo(listener)
	conn, err := net.DialTimeout("tcp", public[0], requestTimeout)
	l.check(err)
	defer conn.Close()
	l.check(conn.SetDeadline(time.Now().Add(stepTimeout)))

	var times []float64
	probe := make([]byte, 1)
	for range probes {
		began := time.Now()
		_, err := conn.Write(probe)
		l.check(err)
		_, err = conn.Read(probe)
		l.check(err)
		times = append(times, float64(time.Since(began)))
	}
	return time.Duration(newSpread(times).median)
}

// echo accepts one connection, and sends its bytes back until the client closes it. The client notices any error.
func echo(listener net.Listener) {
	conn, err := listener.Accept()
	if err != nil {
		return
	}
	defer conn.Close()
	_, _ = io.Copy(conn, conn)
}

package main

import (
	"bufio"
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
)

// A sharedBench measures a web server that sends all its concurrent pages over one connection, as Node.js, .NET and
// Lettuce do. The servers are those of a pagesBench.
type sharedBench struct {
	pagesBench
	inFlight []int  // inFlight holds the numbers of concurrent pages.
	session  string // session is the value of all sessions in the current measurement.
}

func sharedFlags(set *config.Set) func(*lab) {
	b, roundTrip := sharedBench{inFlight: []int{16, 200}}, 500*time.Microsecond
	b.proxyCounts, b.duration = []int{1}, 2*time.Second
	numbersFlag(set, &b.inFlight, 1, maxWorkers, "pages", "numbers of pages in flight; the default is 16,200")
	delayFlag(set, &roundTrip)
	set.Duration(&b.duration, "duration", "measurement time per cell and round")
	return func(l *lab) {
		b.lab = l
		b.delay = l.calibrateDelay(roundTrip)
		b.table = l.newTable(fmt.Sprintf("Express's GET and EXPIRE on one connection: %v between hosts", roundTrip))
		b.table.markdown = true
		b.table.notes = []string{
			"distcache: three nodes, and a dc_client on the client's host",
			"Valkey: a master and two replicas with appendfsync always; pages share WAITAOF 1 1 after their writes",
			"Valkey without WAITAOF: the same servers; only the master has a write on disk when it replies"}
		b.run()
	}
}

// run measures two sizes of sessions, because they take different paths. A proxy forwards a group of commands to the
// leader only while its reads return at most 1 KiB each, including the framing of the reply.
//
// All rounds of the small sessions come first. After a large read, a proxy stops forwarding such groups for up to 30 s,
// which would distort a later measurement of small sessions.
func (b sharedBench) run() {
	servers := b.startSites()
	sites := slices.Clone(servers)
	if last := sites[len(sites)-1]; last.conn.waitsForDisks {
		hasty := &plain{protocol: redisProtocol, conn: last.conn.conn, in: last.conn.in}
		sites = append(sites, site{name: last.name + " without WAITAOF", conn: hasty})
	}
	for _, session := range []string{string(pageValue), farmSession} {
		b.session = session
		b.logf("sessions of %d bytes", len(session))
		for _, s := range servers {
			b.storeSessions(s)
		}
		alternate(b.lab, sites, func(s site) {
			for _, pages := range b.inFlight {
				b.measure(s, pages)
			}
		})
	}
}

// storeSessions gives all sessions of s the value b.session.
func (b sharedBench) storeSessions(s site) {
	var pairs []string
	for i := range farmSessions {
		pairs = append(pairs, farmKey(i), b.session)
	}
	for batch := range slices.Chunk(pairs, 2*farmBatch) {
		b.check(s.conn.pipeline(slices.Concat([]string{"MSET"}, batch)))
	}
}

// measure adds one round for s, with the given number of pages in flight, to the table.
func (b sharedBench) measure(s site, pages int) {
	conn := share(s.conn, pages)
	defer conn.stop()
	b.servePages(s.name, conn, pages, b.duration/warmUpDivisor)
	before, err := readCPU(nil, nil)
	b.check(err)
	began := time.Now()
	latencies := b.servePages(s.name, conn, pages, b.duration)
	row := fmt.Sprintf("%d bytes, %d in flight", len(b.session), pages)
	b.table.add(s.name, row+": pages per second", float64(len(latencies))/time.Since(began).Seconds())
	b.table.add(s.name, row+": median latency in ms", newSpread(latencies).median)
	after, err := readCPU(nil, nil)
	b.check(err)
	b.table.addWithheld(s.name, row, after.since(before).machine.withheld())
}

// servePages keeps the given number of pages in flight for duration, and returns the latency of each page in
// milliseconds. A failed page ends the benchmark.
func (b sharedBench) servePages(system string, conn *sharedConn, pages int, duration time.Duration) []float64 {
	latencies, errs := make([][]float64, pages), make([]error, pages)
	end := time.Now().Add(duration)
	var running sync.WaitGroup
	for i := range pages {
		running.Go(func() {
			for again := true; again; {
				began := time.Now()
				errs[i] = sendSharedExpressPage(conn, farmKey(rand.IntN(farmSessions)), b.session)
				latencies[i] = append(latencies[i], 1000*time.Since(began).Seconds())
				again = errs[i] == nil && time.Now().Before(end) && b.ctx.Err() == nil
			}
		})
	}
	running.Wait()
	if err := cmp.Or(errs...); err != nil {
		b.check(fmt.Errorf("%s, %d pages in flight: %w", system, pages, err))
	}
	return slices.Concat(latencies...)
}

// sendSharedExpressPage reads the session with the given key, checks that its value is want, and renews its TTL.
func sendSharedExpressPage(conn *sharedConn, key, want string) error {
	err := conn.do(appendCommand(nil, []byte("GET"), []byte(key)), func(r *bufio.Reader) error {
		session, err := readBulk(r)
		if err == nil && string(session) != want {
			return errWrongData
		}
		return err
	})
	if err != nil {
		return err
	}
	expire := appendCommand(nil, []byte("EXPIRE"), []byte(key), []byte("86400"))
	return conn.write(expire, func(r *bufio.Reader) error { return expect(r, ":1") })
}

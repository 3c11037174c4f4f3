package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
)

// quietPause is the least time between two pages of a quiet site.
const quietPause = 600 * time.Millisecond

// A pagesBench measures the latency of single pages, as the visitors of a lightly loaded site feel it. It uses the
// servers of a farm, with one proxy and one client.
type pagesBench struct {
	farmBench
	pages []webPage
	table *comparison
}

// A site holds the connections of a web server to its local proxy, or to Valkey's master.
type site struct {
	name         string
	conn, cached *plain // cached uses cachedDB.
}

func pagesFlags(set *config.Set) func(*lab) {
	b := pagesBench{farmBench: farmBench{proxyCounts: []int{1}, duration: 2 * time.Second}, pages: webPages}
	roundTrip := 500 * time.Microsecond
	worksFlag(set, &b.pages, func(p webPage) string { return p.name })
	delayFlag(set, &roundTrip)
	set.Duration(&b.duration, "duration", "measurement time per row and round, which the systems share")
	return func(l *lab) {
		b.lab = l
		b.delay = l.calibrateDelay(roundTrip)
		b.table = l.newTable(fmt.Sprintf("Median latency of one page in ms: one client, %v between hosts", roundTrip))
		b.table.markdown = true
		b.run()
	}
}

func (b pagesBench) run() {
	sites := b.startSites()
	var roundTrips []float64
	for round := range b.rounds {
		b.logf("round %d of %d", round+1, b.rounds)
		for _, s := range sites {
			b.check(storePageData(b.ctx, s.conn)) // A long run would outlast the TTLs.
			b.check(storePageData(b.ctx, s.cached))
		}
		before, err := readCPU(nil, nil)
		b.check(err)
		for _, p := range b.pages {
			b.measureBackToBack(sites, p)
			if p.prepare == nil {
				b.measureQuiet(sites, p)
			}
		}
		after, err := readCPU(nil, nil)
		b.check(err)
		withheld := after.since(before).machine.withheld()
		b.table.notes = append(b.table.notes, withheldMark(withheld, "round %d", round+1)...)
		roundTrips = append(roundTrips, 1000*b.measureRoundTrip(b.delay).Seconds())
		slices.Reverse(sites)
	}
	b.table.notes = append(b.table.notes,
		"measured round trip between hosts, ms: "+formatRounds(roundTrips),
		fmt.Sprintf("a quiet page follows a pause of at least %v; the client keeps its connection", quietPause),
		"distcache: three nodes, and a dc_client on the client's host",
		"the rows with -proxy-cache use a database of their own, which is ordinary in a build without that setting",
		"Valkey: a master and two replicas with appendfsync always; WAITAOF 1 1 follows the reply to each write")
}

// startSites starts the servers of each system, and connects one client to each system.
func (b pagesBench) startSites() (sites []site) {
	farms := b.startFarms()
	for _, f := range farms {
		b.turnOnProxyCache(f.system)
	}
	b.startProxies(farms)
	for _, f := range farms {
		addresses := f.proxiesAt
		if addresses == nil {
			addresses = []string{f.leaderAt()}
		}
		connect := func() *plain {
			clients, err := plainConnector(f.speaks, addresses)(1)
			b.check(err)
			b.cleanup(func() { closeAll(clients) })
			return clients[0].(*plain)
		}
		s := site{f.name, connect(), connect()}
		b.check(s.cached.selectDB(cachedDB))
		sites = append(sites, s)
	}
	return sites
}

// measureBackToBack adds one round to the row of p without pauses.
func (b pagesBench) measureBackToBack(sites []site, p webPage) {
	for _, s := range sites {
		for range 2 { // This warms up the connections, and the proxy's cache.
			b.timePage(s, p)
		}
		end := time.Now().Add(b.duration / time.Duration(len(sites)))
		latencies := []float64{b.timePage(s, p)}
		for time.Now().Before(end) {
			latencies = append(latencies, b.timePage(s, p))
		}
		b.table.add(s.name, p.about+", back to back", newSpread(latencies).median)
	}
}

// measureQuiet adds one round to the row of p on a quiet site. To save time, the pauses of the sites overlap. Their
// pages are evenly spaced, so that each page finds the machine equally idle.
func (b pagesBench) measureQuiet(sites []site, p webPage) {
	gap := quietPause / time.Duration(len(sites))
	b.sleep(quietPause - gap)
	latencies := make([][]float64, len(sites))
	for range b.duration/quietPause + 1 {
		for i, s := range sites {
			b.sleep(gap)
			latencies[i] = append(latencies[i], b.timePage(s, p))
		}
	}
	for i, s := range sites {
		b.table.add(s.name, p.about+", quiet", newSpread(latencies[i]).median)
	}
}

// timePage sends the commands of p, and returns how many milliseconds they took.
func (b pagesBench) timePage(s site, p webPage) float64 {
	conn := s.conn
	if p.isCached {
		conn = s.cached
	}
	if p.prepare != nil {
		b.check(p.prepare(b.ctx, conn))
	}
	began := time.Now()
	err := p.send(b.ctx, conn)
	took := time.Since(began)
	if err != nil {
		err = fmt.Errorf("%s, page %s: %w", s.name, p.name, err)
	}
	b.check(err)
	return 1000 * took.Seconds()
}

package limits

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
)

// TestPipelinedReads checks that all clients are served if they each fetch many cached values at once, although the
// replies together exceed the output buffer limit.
func TestPipelinedReads(t *testing.T) {
	if os.Getenv("DISTCACHE_LIMITS") == "" {
		t.Skip("run make limits")
	}
	bin, err := testutil.Programs(t.TempDir(), "dc_server", "dc_client")
	testutil.OK(t, err)
	for _, program := range []string{"dc_server", "dc_client"} {
		t.Run(program, func(t *testing.T) {
			at := start(t, bin, program, "-timeout", replyTime.String()) // On a slow machine, no read may time out.
			for _, l := range pipelinedReads() {
				t.Run(l.protocol+"/"+l.name, func(t *testing.T) { at.fetchTogether(t, l) })
			}
		})
	}
}

// fetchTogether sends l from all clients at once, for several rounds. No request may fail.
func (at *target) fetchTogether(t *testing.T, l load) {
	const rounds = 5
	at.prepare(t, l)
	stop, request := at.watchMemory(), l.request()
	for round := 0; round < rounds && !t.Failed(); round++ {
		var wg sync.WaitGroup
		for i := range clients {
			wg.Go(func() {
				own := strings.ReplaceAll(request, ownKey, fmt.Sprintf("own%03d", i))
				if refusal, err := at.send(l, own); refusal != "" || err != nil {
					t.Errorf("in round %d, client %d got %q, %v", round, i, refusal, err)
				}
			})
		}
		wg.Wait()
	}
	peaks := stop()
	t.Logf("peak %v MiB", peaks)
	at.checkProcesses(t, peaks)
}

// pipelinedReads returns requests that each read 100 values of 10 kB.
func pipelinedReads() []load {
	const count, size = 100, 10_000
	var keys []string
	var gets string
	mset := []string{"MSET"}
	for i := range count {
		key := fmt.Sprint("fragment", i)
		keys = append(keys, key)
		gets += fronttest.Command("GET", key)
		mset = append(mset, key, strings.Repeat("x", size))
	}
	setUp, reads := fronttest.Command(mset...), slices.Repeat([]string{"get"}, count)
	return []load{
		{protocol: "memcached", name: "get", commands: []string{"get"}, setUp: setUp, read: readText,
			request: func() string { return "get " + strings.Join(keys, " ") + "\r\nmn\r\n" }},
		{protocol: "redis", name: "get", commands: reads, setUp: setUp, read: readRedis,
			request: func() string { return gets }},
		{protocol: "redis", name: "incr and get", commands: append([]string{"incr"}, reads...), setUp: setUp,
			read: readRedis, request: func() string { return fronttest.Command("INCR", ownKey) + gets }},
	}
}

package limits

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/testkit/fronttest"
	"github.com/distcache/distcache/internal/testkit/testutil"
)

// TestPipelinedReads checks that clients keep their connections if they all fetch many cached values at once, although
// the replies together exceed the output buffer limit.
func TestPipelinedReads(t *testing.T) {
	if os.Getenv("DISTCACHE_LIMITS") == "" {
		t.Skip("run make limits")
	}
	bin, err := testutil.Programs(t.TempDir(), "dc_server", "dc_client")
	testutil.OK(t, err)
	for _, program := range []string{"dc_server", "dc_client"} {
		t.Run(program, func(t *testing.T) {
			at := start(t, bin, program)
			for _, l := range pipelinedReads() {
				t.Run(l.protocol+"/"+l.name, func(t *testing.T) { at.walk(t, l) })
			}
		})
	}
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

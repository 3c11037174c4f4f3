// Package pipelines compares random Redis and memcached pipelines in a full store with the same commands sent one at a
// time.
package pipelines

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/memcache"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// A protocol describes the Redis or the memcached protocol.
type protocol struct {
	newServer func(store.Records) (fronttest.Server, error)
	// ping is a command that does not use the store, and pong is its reply. They mark the end of the other replies.
	ping, pong string
	refusal    string // the start of the reply of a full store
	// pages lists what a web page may send. A and B stand for keys, and V for a value.
	pages [][]string
}

var protocols = map[string]protocol{
	"redis": {
		newServer: func(s store.Records) (fronttest.Server, error) { return resp.New(resp.Config{Store: s}) },
		ping:      "PING\r\n", pong: "+PONG\r\n", refusal: "-OOM",
		pages: [][]string{
			{"HSET A user V", "HSET A token V", "EXPIRE A 600"},
			{"DEL A", "HSET A user V", "HSET A token V", "EXPIRE A 600"},
			{"DEL B", "HSET B user V", "HSET B token V", "RENAME B A", "EXPIRE A 600"},
			{"MULTI\r\nHSET A user V\r\nHSET A token V\r\nEXEC", "EXPIRE A 600"},
			{"MULTI\r\nEXISTS A\r\nEXPIRE A 600\r\nEXEC"},
			{"MULTI\r\nDEL A\r\nHSET A user V\r\nEXPIRE A 600\r\nEXEC", "PERSIST A", "EXPIRE A 600"},
			{"RENAME A a-longer-name", "DEL a-longer-name"},
			{"GET A", "EXPIRE A 600"},
			{"SET A V EX 600"}, {"SET A V"}, {`SET A ""`}, {"APPEND A V"}, {"RPUSH A V"}, {"LPOP A"}, {"SADD A V"},
			{"HDEL A token"}, {"GETEX A EX 600"}, {"GETEX A PERSIST"}, {"GETDEL A"}, {"UNLINK A"}, {"COPY A B"},
			{"HGETALL A"}, {"PUBLISH A V"},
		},
	},
	"memcached": {
		newServer: func(s store.Records) (fronttest.Server, error) { return memcache.New(memcache.Config{Store: s}) },
		ping:      "mn\r\n", pong: "MN\r\n", refusal: "SERVER_ERROR out of memory",
		pages: [][]string{
			{"delete A", "add A 0 600 100\r\nV", "append A 0 0 100\r\nV"},
			{"get A", "touch A 600"},
			{"set A 0 600 100\r\nV"}, {"set A 0 0 100\r\nV"}, {"set A 0 600 0\r\n"}, {"replace A 0 600 200\r\nVV"},
			{"prepend A 0 0 100\r\nV"}, {"delete A"}, {"touch A 0"}, {"gat 600 A"},
			{"mg A v N600"}, {"mg A v T600 N600"}, {"ma A v N600"},
		},
	},
}

// randomCommands returns the commands of some random pages. They are few enough to form one group.
func (p protocol) randomCommands(random *rand.Rand) (commands []string) {
	randomKey := func() string { return " " + keyName(random.IntN(pipelineKeys)) }
	for range 1 + random.IntN(60) {
		arguments := strings.NewReplacer(" A", randomKey(), " B", randomKey(), "V", strings.Repeat("v", valueBytes))
		for _, command := range p.pages[random.IntN(len(p.pages))] {
			commands = append(commands, arguments.Replace(command)+"\r\n")
		}
	}
	return commands
}

// TestPipelinesInAFullStore checks that a pipeline with a refusal has the replies and the effects of the same commands
// sent one at a time. A pipeline without a refusal may have been admitted for its net effect. It must then have the
// replies and the effects that it has in a store without limits.
func TestPipelinesInAFullStore(t *testing.T) {
	testutil.LargeButRaced(t)
	for limitName, kind := range limitKinds {
		for protocolName, p := range protocols {
			for routeName, route := range routes {
				testutil.RunBubble(t, limitName+"/"+protocolName+"/"+routeName, func(t *testing.T) {
					if routeName != "direct" || !slices.Contains(quickLimitKinds, limitName) {
						testutil.Large(t)
					}
					refused := comparePipelines(t, p, kind, route)
					// The memcached protocol stores only strings, which are evicted instead of refused.
					if refused == 0 && (protocolName == "redis" || kind.refusesStrings()) {
						t.Error("no pipeline was refused")
					}
				})
			}
		}
	}
}

// comparePipelines sends random pipelines, and returns the number of pipelines with a refusal.
func comparePipelines(t *testing.T, p protocol, kind limitKind, route route) (refused int) {
	pipelined, single := newSite(t, p, kind, route), newSite(t, p, kind, route)
	unlimited := newSite(t, p, limitKind{inMemory: true}, routes["direct"])
	for seed := range uint64(20) {
		commands := p.randomCommands(rand.New(rand.NewPCG(seed, 0)))
		pipelined.reset()
		got := pipelined.send(strings.Join(commands, ""))
		reference := unlimited
		if strings.Contains(got, p.refusal) {
			reference = single
			refused++
		}
		reference.reset()
		for i, command := range commands {
			want := reference.send(command)
			rest, isEqual := strings.CutPrefix(got, want)
			if !isEqual {
				t.Fatalf("seed %d, command %d, %.40q: got %.40q, want %.40q", seed, i, command, got, want)
			}
			got = rest
		}
		if got, want := pipelined.contents(), reference.contents(); got != want {
			t.Fatalf("seed %d: the pipeline has left\n%swant\n%s", seed, got, want)
		}
	}
	return refused
}

func keyName(i int) string { return fmt.Sprintf("key%03d", i) }

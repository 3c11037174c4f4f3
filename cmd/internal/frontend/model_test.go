package frontend

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire/store"
)

// A request is a protocol-independent cache operation. Each [protocol] encodes it in its own wire format.
type request struct {
	do    string // set, add, replace, cas, append, incr, touch, delete or get
	key   string
	value string // for incr, the number to add
	flags uint32
	ttl   int // TTL in seconds for set, add, replace, cas and touch; 0 means no expiry
}

// A response is the protocol-independent result of a request. ok is false if the request's precondition failed, for
// example because the key was missing.
type response struct {
	ok    bool
	value string // the value returned by a get or incr request
	flags uint32 // memcached flags returned by a get request
}

func (r request) String() string {
	return fmt.Sprintf("%s %s %q flags %d for %d s", r.do, r.key, r.value, r.flags, r.ttl)
}

func (a response) String() string { return fmt.Sprintf("%v %q flags %d", a.ok, a.value, a.flags) }

// A testClient is a client for one protocol, together with the ways in which that protocol differs from the others.
type testClient struct {
	name string
	protocol
	// redis is true for a Redis client. Redis differs from memcached in two ways: it stores no flags with a value, and
	// its "incr" and "append" commands create a missing key.
	redis bool
	// The field sessions is true for a protocol that stores TLS sessions. Such a protocol supports only add, get and
	// delete, and has no memcached flags.
	sessions bool
	silent   bool // silent marks a protocol in which only get requests receive a response.

	key  string // key is the key that this client last read with get. A cas request clears it.
	seen int    // the version returned by the last get, or 0 if the key was missing
}

// A model is a reference implementation of the store that computes the expected responses. It keeps TLS sessions apart
// from other keys by prefixing their IDs with a space.
type model struct {
	records map[string]record
	version int
}

type record struct {
	value   string
	flags   uint32
	expires time.Time // zero means no expiry
	version int
}

func (m *model) do(f *testClient, r request) response {
	if f.sessions {
		r.key = " " + r.key
	}
	old, found := m.records[r.key]
	if found && !old.expires.IsZero() && !time.Now().Before(old.expires) {
		old, found = record{}, false
	}
	next := record{value: r.value, flags: r.flags}
	if r.ttl > 0 {
		next.expires = time.Now().Add(time.Duration(r.ttl) * time.Second)
	}
	ok := found
	switch r.do {
	case "get":
		f.key, f.seen = r.key, old.version
		return response{found, old.value, old.flags}
	case "set":
		ok = true
	case "add":
		ok = !found
	case "cas":
		ok = old.version == f.seen
		f.key = ""
	case "touch":
		next.value, next.flags = old.value, old.flags
		if f.redis && r.ttl == 0 && old.expires.IsZero() {
			// Redis was asked to remove a TTL that the key does not have, so the key is unchanged.
			return response{ok: found}
		}
	case "append":
		next = old
		next.value += r.value
		ok = found || f.redis
	case "incr":
		n, err := strconv.Atoi("0" + old.value)
		by, _ := strconv.Atoi(r.value)
		next = old
		next.value = strconv.Itoa(n + by)
		ok = (found || f.redis) && err == nil
	case "delete":
		delete(m.records, r.key)
		return response{ok: found}
	}
	if !ok {
		return response{}
	}
	m.version++
	next.version = m.version
	m.records[r.key] = next
	if r.do == "incr" {
		return response{ok: true, value: next.value}
	}
	return response{ok: true}
}

// randomRequest returns a random request that the protocol of f supports.
func randomRequest(rng *rand.Rand, f *testClient, key string) request {
	all := []string{"set", "add", "replace", "cas", "append", "incr", "touch", "delete", "get", "get"}
	if f.sessions {
		all = []string{"add", "delete", "get"}
	}
	r := request{do: all[rng.IntN(len(all))], key: key}
	if r.do == "cas" {
		if r.key = f.key; r.key == "" {
			return request{do: "get", key: key}
		}
	}
	switch r.do {
	case "set", "add", "replace", "cas":
		r.value = []string{"7", "999", "text"}[rng.IntN(3)]
		if !f.redis && !f.sessions {
			r.flags = rng.Uint32()
		}
		fallthrough
	case "touch":
		if r.ttl = 10 * rng.IntN(2); f.sessions {
			r.ttl = 10
		}
	case "append", "incr":
		r.value = strconv.Itoa(1 + rng.IntN(9))
	}
	return r
}

// compareWithModel sends random requests for a few keys to database db of s over all protocols, and checks each
// response against the model. Set FRONTEND_SEED to replay one sequence. If wait is not nil, it must advance the clock
// by three seconds.
func compareWithModel(t *testing.T, s store.Records, db uint8, sequences int, wait func()) {
	fronts := connect(t, s, db)
	first := uint64(1)
	if text := os.Getenv("FRONTEND_SEED"); text != "" {
		var err error
		first, err = strconv.ParseUint(text, 10, 64)
		testutil.OK(t, err)
		sequences = 1
	}
	for seed := first; seed-first < uint64(sequences); seed++ {
		rng := rand.New(rand.NewPCG(seed, 0))
		m := model{records: make(map[string]record)}
		for _, f := range fronts {
			f.key = ""
		}
		var transcript strings.Builder
		for range 60 {
			if wait != nil && rng.IntN(10) == 0 {
				wait()
				transcript.WriteString("3 s pass\n")
			}
			f := fronts[rng.IntN(len(fronts))]
			r := randomRequest(rng, f, fmt.Sprintf("%d-%d", seed-first, rng.IntN(3)))
			want, got := m.do(f, r), f.do(r)
			if f.redis {
				want.flags = 0
			}
			fmt.Fprintf(&transcript, "%-16s %v: %v\n", f.name, r, got)
			if got != want && (r.do == "get" || !f.silent) {
				t.Fatalf("FRONTEND_SEED=%d\n%sshould be %v", seed, &transcript, want)
			}
		}
	}
}

// TestProtocolsMatchModel checks that a request has the same effect in every protocol, and that clients of each
// protocol see the writes made through the others.
func TestProtocolsMatchModel(t *testing.T) {
	testutil.LargeButRaced(t)
	for _, db := range []uint8{0, 5} {
		t.Run(fmt.Sprint("database ", db), func(t *testing.T) { protocolsMatchModel(t, db) })
	}
}

func protocolsMatchModel(t *testing.T, db uint8) {
	testutil.RunBubble(t, "memory", func(t *testing.T) {
		m := store.NewMemory(0)
		t.Cleanup(func() { m.Close() })
		// Advance the clock in steps of 3 s, so that it never lands exactly on the end of a 10 s TTL.
		compareWithModel(t, m, db, 50, func() { synctest.Sleep(3 * time.Second) })
	})
	testutil.RunBubble(t, "raftstore", func(t *testing.T) {
		s, err := raftstore.Open(raftstore.Config{Dir: t.TempDir(), Name: "n1"})
		testutil.OK(t, err)
		t.Cleanup(func() { s.Close() })
		compareWithModel(t, s, db, 5, nil)
	})
}

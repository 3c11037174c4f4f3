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

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire/store"
)

// A request is what programs want of any front end. How it is said is up to the [protocol].
type request struct {
	do    string // set, add, replace, cas, append, incr, touch, delete or get
	key   string
	value string // incr: the number to add
	flags uint32
	ttl   int // of set, add, replace, cas and touch: in seconds, 0 for ever
}

// An answer is ok if the request was carried out: there was a record, or none, as the request needs it.
type response struct {
	ok    bool
	value string // of get and incr
	flags uint32 // of get
}

func (r request) String() string {
	return fmt.Sprintf("%s %s %q flags %d for %d s", r.do, r.key, r.value, r.flags, r.ttl)
}

func (a response) String() string { return fmt.Sprintf("%v %q flags %d", a.ok, a.value, a.flags) }

// A front is a client with what its protocol does not have in common with the others.
type testClient struct {
	name string
	protocol
	redis    bool // no flags; incr and append make a record that is not there
	sessions bool // no flags; add, get and delete, of sessions instead of records
	silent   bool // only get is answered

	key  string // the last that it has got and not compared since
	seen int    // the version that it has got; 0: there was none
}

// A model says what the answers should be. The keys of sessions begin with a space.
type model struct {
	records map[string]record
	version int
}

type record struct {
	value   string
	flags   uint32
	expires time.Time // zero: never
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
			return response{ok: found} // nothing has changed, not even the version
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

// next makes a request that the client can make.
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

// compare has clients of all protocols make random requests for a few records of one store, and compares each answer
// with the model's. FRONTEND_SEED repeats one sequence. wait, if not nil, lets three seconds pass.
func compareWithModel(t *testing.T, s store.Records, sequences int, wait func()) {
	fronts := connect(t, s)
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

// Whatever the protocol, a request means the same, and everybody sees what the others have done.
func TestProtocolsMatchModel(t *testing.T) {
	t.Run("memory", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			m := store.NewMemory(0)
			t.Cleanup(func() { m.Close() })
			compareWithModel(t, m, 50, func() { time.Sleep(3 * time.Second) }) // never to the moment when something expires
		})
	})
	t.Run("raftstore", func(t *testing.T) {
		s, err := raftstore.Open(raftstore.Config{Dir: t.TempDir(), Name: "n1"})
		testutil.OK(t, err)
		t.Cleanup(func() { s.Close() })
		compareWithModel(t, s, 5, nil)
	})
}

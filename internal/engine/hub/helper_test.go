package hub_test

import (
	"context"
	"fmt"
	"log/slog"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/base/ratelog"
	"github.com/distcache/distcache/internal/engine/hub"
	"github.com/distcache/distcache/internal/engine/keyspace"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// latency is the time that a request for events, and also its response, takes to travel.
const latency = time.Millisecond

// A remote is a store whose change feed has latency and can fail. It is for tests in a bubble.
type remote struct {
	*store.Memory
	failure         atomic.Pointer[error] // if not nil, all requests for events fail with this error
	positions, asks atomic.Int64          // the numbers of requests for the present position and for events
	commits         atomic.Int64
	forbidden       string // if not empty, commits of keys that contain this text fail with wire.Denied
}

func newRemote(t *testing.T) *remote {
	r := &remote{Memory: store.NewMemory(0)}
	t.Cleanup(func() { r.Close() })
	return r
}

func (r *remote) fail(err error) {
	if r.failure.Store(&err); err == nil {
		r.failure.Store(nil)
	}
}

func (r *remote) Events(ctx context.Context, after wire.Position, of []wire.Filter) ([]wire.Event, wire.Position,
	error) {
	if after.IsZero() {
		r.positions.Add(1)
	} else {
		r.asks.Add(1)
	}
	time.Sleep(latency)
	events, next, err := r.Memory.Events(ctx, after, of)
	time.Sleep(latency)
	if failure := r.failure.Load(); failure != nil && (*failure != store.ErrMissed || !after.IsZero()) {
		return nil, wire.Position{}, *failure
	}
	return events, next, err
}

func (r *remote) Commit(ctx context.Context, parts []wire.Part) (uint64, error) {
	r.commits.Add(1)
	for _, p := range parts {
		if r.forbidden != "" && strings.Contains(string(p.Key), r.forbidden) {
			return 0, wire.Denied
		}
	}
	return r.Memory.Commit(ctx, parts)
}

func (r *remote) publish(t *testing.T, channel, data string) {
	testutil.OK(t, store.Publish(t.Context(), r.Memory, channel, []byte(data)))
}

func (r *remote) write(t *testing.T, do wire.Do, db uint8, key string) {
	p := wire.Part{Do: do, DB: db}
	if do != wire.DoEmpty {
		p.Key = []byte(key)
	}
	_, err := r.Memory.Commit(t.Context(), []wire.Part{p})
	testutil.OK(t, err)
}

func newHub(t *testing.T, r *remote) *hub.Hub {
	log := ratelog.New(slog.New(slog.DiscardHandler))
	h := hub.New(hub.Config{Store: r, Engine: keyspace.New(r, 64<<20, log), Timeout: time.Second, Log: log,
		OutageTimeout: time.Minute,
		Match: func(pattern, channel string) bool {
			ok, _ := path.Match(pattern, channel)
			return ok
		}})
	t.Cleanup(h.Close)
	return h
}

// A recorder is a client that notes its events and gaps, and counts the failures.
type recorder struct {
	*hub.Client
	t        *testing.T
	failures atomic.Int64
	mu       sync.Mutex
	notes    []string
	pending  []string // the events for which OnDelivered has not been called yet
}

func newRecorder(t *testing.T, h *hub.Hub, topics ...hub.Topic) *recorder {
	r := &recorder{t: t}
	r.Client = h.NewClient(r)
	r.subscribe(topics...)
	return r
}

func (r *recorder) subscribe(topics ...hub.Topic) (subs []*hub.Subscription) {
	for _, topic := range topics {
		subs = append(subs, &hub.Subscription{Topic: topic})
	}
	if len(subs) > 0 {
		testutil.OK(r.t, r.Subscribe(r.t.Context(), time.Now(), subs, nil))
	}
	return subs
}

func (r *recorder) OnEvent(_ *hub.Subscription, e *wire.Event) {
	if e.Kind == wire.Published {
		r.pending = append(r.pending, e.Key+"="+string(e.Data))
	} else {
		r.pending = append(r.pending, fmt.Sprint(e.Kind, ":", e.Key))
	}
}

func (r *recorder) OnDelivered() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.notes, r.pending = append(r.notes, r.pending...), nil
}

func (r *recorder) OnGap() {
	r.pending = append(r.pending, "gap")
	r.OnDelivered()
}

func (r *recorder) OnRefusal() bool { return true }

func (r *recorder) OnFailure() { r.failures.Add(1) }

// take returns and forgets the notes so far.
func (r *recorder) take() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	notes := strings.Join(r.notes, " ")
	r.notes = nil
	return notes
}

// want lets two seconds pass on the fake clock, and then checks the notes.
func (r *recorder) want(want string) {
	r.t.Helper()
	synctest.Sleep(2 * time.Second)
	if got := r.take(); got != want {
		r.t.Errorf("got %.300q, want %.300q", got, want)
	}
}

func channel(name string) hub.Topic { return hub.Topic{Kinds: wire.Published, Key: name} }

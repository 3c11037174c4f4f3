package compat

import (
	"fmt"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
)

// waitingClients checks blocking commands and pub/sub during an upgrade, through one proxy of each version. Neither
// proxy is restarted.
type waitingClients struct {
	t            *testing.T
	older, newer string // Redis addresses of the two proxies
	// poppers maps each proxy's address to a connection that is blocked in BRPOP, on the list named like the address.
	poppers map[string]*workload.Conn
	items   int
	// failures counts the BRPOP commands that got an error response, and lastError is the most recent such response.
	failures  int
	lastError error
}

// newWaitingClients starts a BRPOP at each proxy.
func newWaitingClients(t *testing.T, older, newer string) *waitingClients {
	w := &waitingClients{t: t, older: older, newer: newer, poppers: make(map[string]*workload.Conn)}
	for _, at := range []string{older, newer} {
		w.poppers[at] = dialRedis(w.t, at)
		w.block(at)
	}
	return w
}

// block sends a BRPOP without a timeout to the proxy at the given address.
func (w *waitingClients) block(at string) {
	testutil.OK(w.t, w.poppers[at].Send([]string{"BRPOP", at, "0"}))
}

// checkPops checks that the BRPOP that has been waiting at each proxy gets an item that is pushed through the other
// proxy. It then starts the next BRPOP, which waits through the next step of the upgrade.
func (w *waitingClients) checkPops() {
	w.t.Helper()
	for at, other := range map[string]string{w.older: w.newer, w.newer: w.older} {
		w.items++
		pusher := dialRedis(w.t, other)
		_, err := pusher.Do("LPUSH", at, fmt.Sprint(w.items))
		testutil.OK(w.t, err)
		got, err := w.poppers[at].Receive()
		// A command may fail if the machine stalled during the step. load.finish decides whether that is the case.
		if _, refused := err.(workload.ErrorReply); refused {
			w.failures, w.lastError = w.failures+1, err
			_, err = pusher.Do("DEL", at)
			testutil.OK(w.t, err)
		} else if want := fmt.Sprintf("[%s %d]", at, w.items); err != nil || got != want {
			w.t.Fatalf("BRPOP (older proxy: %v): got %q, %v, want %q", at == w.older, got, err, want)
		}
		pusher.Close()
		w.block(at)
	}
}

// checkNotification sends HSET to the proxy at the address writer. It checks that a subscriber at each proxy gets the
// keyspace notification.
func (w *waitingClients) checkNotification(writer string) {
	w.t.Helper()
	const channel = "__keyspace@0__:notified"
	conn, subscribers := dialRedis(w.t, writer), make(map[string]*workload.Conn)
	for _, at := range []string{w.older, w.newer} {
		subscribers[at] = dialRedis(w.t, at)
		defer subscribers[at].Close()
		_, err := subscribers[at].Do("SUBSCRIBE", channel)
		testutil.OK(w.t, err)
	}
	_, err := conn.Do("HSET", "notified", "field", "value")
	testutil.OK(w.t, err)
	for at, subscriber := range subscribers {
		got, err := subscriber.Receive()
		if want := fmt.Sprintf("[message %s hset]", channel); err != nil || got != want {
			w.t.Errorf("the subscriber (older proxy: %v) got %q, %v, want %q", at == w.older, got, err, want)
		}
	}
	_, err = conn.Do("DEL", "notified")
	testutil.OK(w.t, err)
}

// subscribe subscribes at the newer proxy. The returned function checks that the subscriber gets a new message.
func (w *waitingClients) subscribe() (check func()) {
	w.t.Helper()
	publisher, subscriber := dialRedis(w.t, w.newer), dialRedis(w.t, w.newer)
	_, err := subscriber.Do("SUBSCRIBE", "news")
	testutil.OK(w.t, err)
	return func() {
		w.t.Helper()
		w.items++
		_, err := publisher.Do("PUBLISH", "news", fmt.Sprint(w.items))
		testutil.OK(w.t, err)
		want := fmt.Sprintf("[message news %d]", w.items)
		if got, err := subscriber.Receive(); err != nil || got != want {
			w.t.Errorf("the subscriber got %q, %v, want %q", got, err, want)
		}
	}
}

package optional_test

import (
	"reflect"
	"testing"

	"github.com/distcache/distcache/internal/engine/optional"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire/store"
)

type backend interface {
	store.Wide
	store.Feed
}

// A wrapper wraps a store as docs/go.md advises.
type wrapper struct{ backend }

func (w wrapper) Unwrap() store.Store { return w.backend }

// These wrappers have no Unwrap.
type (
	embedsInterface struct{ backend }
	embedsNode      struct{ *raftstore.Store }
	embedsProxy     struct{ *proxy.Proxy }
)

// wrappersOf returns b in each kind of wrapper.
func wrappersOf(b backend) []backend {
	all := []backend{wrapper{b}, wrapper{wrapper{b}}, embedsInterface{b}, &embedsInterface{wrapper{b}}}
	if node, ok := b.(*raftstore.Store); ok {
		return append(all, embedsNode{node})
	}
	return append(all, embedsProxy{b.(*proxy.Proxy)})
}

// keptByWrapper says for each field of optional.Interfaces whether a wrapper keeps it.
var keptByWrapper = map[string]bool{
	// The wrapper has these methods itself.
	"Records":  true,
	"Keyspace": true,
	"Wide":     true,
	"Feed":     true,

	// These carry no data requests, and are found behind the wrapper.
	"Guide":     true,
	"Cluster":   true,
	"Topology":  true,
	"Member":    true,
	"Guard":     true,
	"Databases": true,

	// Requests would bypass the wrapper.
	"Async":          false,
	"Sequencer":      false,
	"Batcher":        false,
	"TakesRequestDB": false,
	"Sender":         false,
	"Node":           false,
	"Leases":         false,
	"Cache":          false,

	"Registrar":   false, // The wrapper's additional writes would share one request ID.
	"Witness":     false, // The wrapper's additional reads would share one proof.
	"NonBlocking": false, // The wrapper may block.

	// The wrapper may present other entries than the store holds.
	"Counter":  false,
	"Expiring": false,
}

// TestWrapper checks which optional interfaces of a node or a proxy pass a wrapper.
func TestWrapper(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		backends := []backend{testcluster.Start(t, 1).Leader().Store, new(proxy.Proxy)}
		for field := range reflect.TypeFor[optional.Interfaces]().Fields() {
			want, listed := keptByWrapper[field.Name]
			if !listed {
				t.Errorf("decide whether a wrapper keeps %s, and add it to keptByWrapper", field.Name)
				continue
			}
			has := func(s backend) bool { return !reflect.ValueOf(optional.Of(s)).FieldByName(field.Name).IsZero() }
			tested := false
			for _, b := range backends {
				if !has(b) {
					continue
				}
				tested = true
				for _, w := range wrappersOf(b) {
					_, inheritsCounter := w.(embedsNode) // The methods of store.Counter are public.
					if want := want || inheritsCounter && field.Name == "Counter"; has(w) != want {
						t.Errorf("%s of %T passes a %T: %t, want %t", field.Name, b, w, !want, want)
					}
				}
			}
			if !tested {
				t.Errorf("no backend has %s", field.Name)
			}
		}
	})
}

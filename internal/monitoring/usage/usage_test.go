package usage

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/monitoring/hot"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/wire"
)

func TestLargeSampleKeepsItsApplicationsAndHottestKeys(t *testing.T) {
	sample := &hot.Result{ID: 7}
	for i := range hot.MaxRows {
		count := hot.Count{Requests: 1<<40 - int64(i), Writes: 1 << 39}
		key := fmt.Sprintf("%0*d", 2*hot.MaxKeyBytes, i)
		sample.Applications = append(sample.Applications, hot.Application{Name: key[len(key)-64:], Count: count})
		sample.Keys = append(sample.Keys, hot.Key{Key: key, Count: count})
	}
	id := Report{Sample: sample}.Encode()
	got, ok := Parse(bytes.TrimPrefix(id, []byte(codec.UsageReport)))
	if !ok || len(id) > wire.MaxPayload {
		t.Fatalf("a report of %d bytes cannot be sent and parsed", len(id))
	}
	if r := got.Sample; r.ID != 7 || len(r.Applications) != hot.MaxRows || r.Keys[0] != sample.Keys[0] {
		t.Errorf("got %+v", r)
	}
}

func TestMalformedMessages(t *testing.T) {
	for _, text := range []string{"", "[]", `{"requests": -1}`, "{}" + strings.Repeat(" ", wire.MaxPayload)} {
		if _, ok := Parse([]byte(text)); ok {
			t.Errorf("the report %.20q is accepted", text)
		}
	}
	for _, text := range []string{"", "{}", `{"duration": 3600000000000}`, `{"duration": 1000000000, "db": 64}`} {
		if _, ok := ParseOrder([]byte(text)); ok {
			t.Errorf("the order %q is accepted", text)
		}
	}
}

// TestLocalClientsCannotSendTheIDs checks that the IDs are too long for a proxy to pass them on.
func TestLocalClientsCannotSendTheIDs(t *testing.T) {
	if min(len(codec.UsageOffer), len(codec.UsageReport)) <= wire.MaxID {
		t.Error("an ID is short enough for a session")
	}
}

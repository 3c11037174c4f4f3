package raftstore

import (
	"encoding/json"
	"fmt"
	"math/rand"
	"reflect"
	"strings"
	"testing"
	"testing/quick"

	"github.com/distcache/distcache/internal/data/dblimit"
	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/internal/routing/topology"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/cluster/divergence"
)

// randomValue returns a T whose fields have random values.
func randomValue[T any](t *testing.T, seed int64) T {
	v, ok := quick.Value(reflect.TypeFor[T](), rand.New(rand.NewSource(seed)))
	if !ok {
		t.Fatalf("cannot generate a %v", reflect.TypeFor[T]())
	}
	return v.Interface().(T)
}

func encode(t *testing.T, v any, escapeHTML bool) string {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(escapeHTML)
	encoder.SetIndent("", "  ")
	testutil.OK(t, encoder.Encode(v))
	return text.String()
}

// TestPublicTypesLoseNoField checks the conversions from the internal types, also after those gain a field.
func TestPublicTypesLoseNoField(t *testing.T) {
	for seed := range int64(10) {
		report := randomValue[divergence.Report](t, seed)
		if got, want := fmt.Sprintf("%+v", verificationOf(report)), fmt.Sprintf("%+v", report); got != want {
			t.Errorf("got %q, want %q", got, want)
		}

		database := randomValue[dblimit.Database](t, seed)
		public := reflect.ValueOf(databasesOf([]dblimit.Database{database})[0])
		for field, want := range reflect.ValueOf(database).Fields() {
			if got := public.FieldByName(field.Name); fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("Database.%s is %v, want %v", field.Name, got, want)
			}
		}
	}
}

func TestTopology(t *testing.T) {
	plain, secure := testutil.Address(t, "IP:127.0.0.1:6379"), testutil.Address(t, "TLS:127.0.0.1:6380")
	n1 := topology.Member{ID: "n1/1", Voter: true, Addresses: topology.Addresses{Plain: plain}}
	n2 := topology.Member{ID: "n2/2", Up: true, Addresses: topology.Addresses{TLS: secure}}
	var s Store
	_, changed := s.Topology()
	s.topology.Store(topology.View{Self: n2, Leader: n1.ID, Term: 7, Members: []topology.Member{n1, n2}})
	select {
	case <-changed:
	default:
		t.Error("the change was not signaled")
	}

	self := TopologyMember{ID: "n2/2", Up: true, TLS: secure}
	want := Topology{Self: self, Leader: "n1/1", Term: 7,
		Members: []TopologyMember{{ID: "n1/1", Voter: true, Plain: plain}, self}}
	if got, _ := s.Topology(); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// TestRecentIsEncodedLikeItsStatistics checks that Recent leaves no trace of its own in the JSON output.
func TestRecentIsEncodedLikeItsStatistics(t *testing.T) {
	stats := loadstats.Recent{LogSync: 0.04, Warnings: map[string][]string{"kind": {"a < b & c"}}}
	for _, escapeHTML := range []bool{false, true} {
		got, want := encode(t, []*Recent{{stats}, nil}, escapeHTML), encode(t, []any{stats, nil}, escapeHTML)
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

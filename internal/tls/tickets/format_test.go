package tickets

import (
	"encoding/json"
	"slices"
	"testing"
	"time"
)

func TestEnvoyFileIsJSON(t *testing.T) {
	r, _ := NewSet(time.Hour, time.Hour, epoch).At(epoch)
	var file struct {
		Resources []struct {
			Name   string
			Secret struct {
				Keys []struct {
					Bytes []byte `json:"inline_bytes"`
				}
			} `json:"session_ticket_keys"`
		}
	}
	if err := json.Unmarshal(envoy(r, epoch)[0].data, &file); err != nil {
		t.Fatal(err)
	}
	if len(file.Resources) != 1 || file.Resources[0].Name != "session_ticket_keys" {
		t.Fatal("the file does not have exactly the resource session_ticket_keys")
	}
	keys := file.Resources[0].Secret.Keys
	if len(keys) != 1+len(r.decrypting()) || !slices.Equal(keys[0].Bytes, r.Current.derive("envoy", 80)) {
		t.Errorf("the file has %d keys, or the first is not the one that encrypts", len(keys))
	}
}

// TestDnsdistKeys checks that dnsdist ends up with the right keys after each rotation, and with no old key after all
// keys are replaced. It models dnsdist as a list of the five most recently loaded keys.
func TestDnsdistKeys(t *testing.T) {
	var has []string
	load := func(s *Set, now time.Time) Ring {
		r, ok := s.At(now)
		if !ok {
			t.Fatal("the set has no key for now")
		}
		for _, k := range dnsdistKeys(r) {
			has = slices.Insert(has, 0, k.ID)
		}
		has = has[:dnsdistMaxKeys]
		return r
	}
	now := epoch
	s := NewSet(time.Hour, 5*time.Hour, now) // this set needs more keys than dnsdist holds
	for range 10 {
		r := load(s, now)
		want := append([]Key{r.Current, r.Next}, r.Old...)
		for _, k := range want[:min(len(want), dnsdistMaxKeys)] {
			if !slices.Contains(has, k.ID) || has[0] != r.Current.ID {
				t.Fatalf("dnsdist has keys %v, want the first five of %v", has, want)
			}
		}
		now = now.Add(s.Every)
		s = s.Rotate(now)
	}
	old := slices.Clone(has)
	load(s.Renew(now), now)
	if slices.ContainsFunc(has, func(id string) bool { return slices.Contains(old, id) }) {
		t.Errorf("after Renew, dnsdist has keys %v, want none of %v", has, old)
	}
}

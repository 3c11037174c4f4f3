package tickets

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

var epoch = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// TestEveryTicketResumes checks that a ticket issued by any machine can be decrypted by every machine throughout its
// lifetime, even when machines miss polls and keys are rotated early at random.
func TestEveryTicketResumes(t *testing.T) {
	for seed := range uint64(60) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 1))
			every := time.Duration(1+r.IntN(20)) * time.Hour
			life := min(time.Duration(1+r.IntN(int(4*every/time.Hour)))*time.Hour, MaxLife)
			shared := NewSet(every, life, epoch)
			machines := make([]*Set, 5) // each machine's last copy of the set
			type ticket struct {
				key  string
				made time.Time
			}
			var tickets []ticket
			now := epoch
			for range 400 {
				now = now.Add(shared.PollInterval())
				away := r.IntN(len(machines) + 3) // the machine, if any, that misses this poll
				for i := range machines {
					if i != away || machines[i] == nil {
						shared = shared.Rotate(now)
						machines[i] = shared
					}
				}
				if r.IntN(50) == 0 {
					shared = shared.RotateEarly(now)
				}
				for i, m := range machines {
					ring, ok := m.At(now)
					if !ok {
						t.Fatalf("machine %d has no key to encrypt with at %v", i, now)
					}
					tickets = append(tickets, ticket{ring.Current.ID, now})
				}
				one := tickets[r.IntN(len(tickets))]
				if now.Sub(one.made) > life {
					continue
				}
				for i, m := range machines {
					ring, _ := m.At(now)
					if !ringHasKey(ring, one.key) {
						t.Fatalf("machine %d does not resume a ticket of %v at %v (life %v, every "+
							"%v)", i, one.made, now,
							life, every)
					}
				}
			}
			for _, k := range shared.Keys {
				if late := k.Until.Sub(now); late > every+life+every+shared.PropagationTime() {
					t.Errorf("key %v decrypts for another %v", k, late)
				}
			}
		})
	}
}

func ringHasKey(r Ring, id string) bool {
	for _, k := range append(r.decrypting(), r.Current) {
		if k.ID == id {
			return true
		}
	}
	return false
}

func TestSetAfterAPause(t *testing.T) {
	s := NewSet(time.Hour, 2*time.Hour, epoch)
	first := s.Keys[0].ID
	now := epoch.Add(150 * time.Minute) // By this time, the encryption periods of both keys in the set have ended.
	if _, ok := s.At(now); ok {
		t.Error("a key still encrypts after its rotation time")
	}
	s = s.Rotate(now)
	r, ok := s.At(now)
	if !ok || r.Current.ID == first || !ringHasKey(r, first) || !r.Next.From.After(now) {
		t.Errorf("after the pause, At = %+v, %v; want new current and next keys, and the old key kept", r, ok)
	}
}

func TestRenewForgetsOldKeys(t *testing.T) {
	s := NewSet(time.Hour, time.Hour, epoch)
	n := s.Renew(epoch.Add(time.Minute))
	r, _ := n.At(epoch.Add(time.Minute))
	for _, k := range s.Keys {
		if ringHasKey(r, k.ID) {
			t.Errorf("key %v survived Renew", k)
		}
	}
}

func TestCheckTimes(t *testing.T) {
	for _, c := range []struct {
		every, life time.Duration
		says        string // says is part of the expected error, or empty if the values are valid.
	}{
		{8 * time.Hour, 24 * time.Hour, ""},
		{time.Second, time.Second, "not 1s"},
		{time.Hour, 8 * 24 * time.Hour, "not 192h"},
		{time.Hour, 24 * time.Hour, "need 24 old keys"},
	} {
		err := CheckTimes(c.every, c.life)
		if c.says == "" && err != nil || c.says != "" && (err == nil || !strings.Contains(err.Error(), c.says)) {
			t.Errorf("CheckTimes(%v, %v) = %v, want %q", c.every, c.life, err, c.says)
		}
	}
}

func TestStoredSet(t *testing.T) {
	s := NewSet(8*time.Hour, 24*time.Hour, epoch)
	again, err := decode(s.encode())
	if err != nil || !bytes.Equal(again.encode(), s.encode()) {
		t.Errorf("decode = %v, %v; want the encoded set", again, err)
	}
	if deleted, err := decode((&Set{}).encode()); deleted != nil || err != nil {
		t.Errorf("decode of a tombstone = %v, %v; want nil, nil", deleted, err)
	}
	for text, want := range map[string]error{
		`{"version":2,"keys":"a future format"}`: ErrLater,
		`{"version":1,"every_ms":1,"keys":[{}]}`: errCorrupt,
		`hello`:                                  errCorrupt,
	} {
		if _, err := decode([]byte(text)); err != want {
			t.Errorf("decode(%s): got %v, want %v", text, err, want)
		}
	}
}

func TestKeysAreNotPrinted(t *testing.T) {
	k := NewSet(time.Hour, time.Hour, epoch).Keys[0]
	secret := fmt.Sprint(k.secret[:])[1:20]
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%x", "%d"} {
		if text := fmt.Sprintf(verb, k) + fmt.Sprintf(verb, &Set{Keys: []Key{k}}); strings.Contains(text, secret) ||
			strings.Contains(text, fmt.Sprintf("%x", k.secret[:4])) {
			t.Errorf("%s shows the secret", verb)
		}
	}
}

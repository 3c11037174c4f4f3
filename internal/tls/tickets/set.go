package tickets

import (
	"cmp"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"
)

// The bounds of a set's times.
const (
	MinEvery = 10 * time.Second
	MaxEvery = 30 * 24 * time.Hour
	MaxLife  = 7 * 24 * time.Hour // as long as TLS 1.3 allows

	// MaxOld is the most keys of the past that a set may need: a server looks through all of them for an unknown
	// ticket.
	MaxOld = 16
)

// A Set is the keys that the servers of a fleet share. It does not change: methods return another one.
type Set struct {
	Every time.Duration // a key encrypts for so long
	Life  time.Duration // of a ticket: a key decrypts for so long after it encrypted
	Keys  []Key         // by From; the last encrypts next
}

// A Key is a secret from which each format's key is derived.
type Key struct {
	ID     string // names the key for people, and tells nothing of the secret
	secret [32]byte
	From   time.Time // servers encrypt with it from then on, until the next key's From
	Until  time.Time // they decrypt with it until then
}

// ErrLater says that a set was written by a later version of distcache.
var ErrLater = errors.New("the set of ticket keys was written by a later version of distcache")

// CheckTimes refuses times that a set can't have.
func CheckTimes(every, life time.Duration) error {
	switch {
	case every < MinEvery || every > MaxEvery:
		return fmt.Errorf("keys change every %v to %v, not every %v", MinEvery, MaxEvery, every)
	case life < time.Second || life > MaxLife:
		return fmt.Errorf("a ticket lives for 1s to %v, not for %v", MaxLife, life)
	case oldKeysNeeded(every, life) > MaxOld:
		return fmt.Errorf("with a new key every %v, tickets that live for %v need %d old keys; servers are given %d "+
			"at most",
			every, life, oldKeysNeeded(every, life), MaxOld)
	}
	return nil
}

// NewSet makes a set with a key that encrypts at once, and the next. The caller has checked the times.
func NewSet(every, life time.Duration, now time.Time) *Set {
	return (&Set{Every: every, Life: life}).Rotate(now)
}

// old is how many keys of the past a set has at most, while their tickets live.
func oldKeysNeeded(every, life time.Duration) int { return int((life + every - 1) / every) }

// Spread is how long a new key takes until every agent that works has it: three of their looks.
func (s *Set) PropagationTime() time.Duration { return 3 * s.PollInterval() }

// Look is how often agents look for a change.
func (s *Set) PollInterval() time.Duration { return min(max(s.Every/30, time.Second), time.Minute) }

// Rotate returns the set as it should be at a time: without the keys whose time is over, and with one that encrypts
// next. It returns s itself when nothing is due.
func (s *Set) Rotate(now time.Time) *Set {
	keys := slices.DeleteFunc(slices.Clone(s.Keys), func(k Key) bool { return !now.Before(k.Until) })
	if n := len(keys); n == 0 || !now.Before(keys[n-1].From.Add(s.Every)) { // no agent was there for so long
		keys = append(keys, s.newKey(now))
	}
	if last := keys[len(keys)-1]; !now.Before(last.From) {
		keys = s.appendKey(keys, s.newKey(later(last.From.Add(s.Every), now.Add(s.PropagationTime()))))
	}
	if len(keys) == len(s.Keys) && keys[len(keys)-1].ID == s.Keys[len(s.Keys)-1].ID {
		return s
	}
	return &Set{s.Every, s.Life, keys}
}

// Hasten returns a set whose next key encrypts as soon as all agents can have it.
func (s *Set) RotateEarly(now time.Time) *Set {
	keys := slices.Clone(s.Rotate(now).Keys)
	next := keys[len(keys)-1]
	next.From = earlier(next.From, now.Add(s.PropagationTime()))
	next.Until = next.From.Add(s.Every + s.Life)
	return &Set{s.Every, s.Life, s.appendKey(keys[:len(keys)-1], next)}
}

// Renew returns a set of new keys only: what was sealed with the old ones resumes nowhere.
func (s *Set) Renew(now time.Time) *Set { return NewSet(s.Every, s.Life, now) }

func (s *Set) newKey(from time.Time) Key {
	k := Key{From: from, Until: from.Add(s.Every + s.Life)}
	var id [4]byte
	rand.Read(id[:])
	rand.Read(k.secret[:])
	k.ID = hex.EncodeToString(id[:])
	return k
}

// follow appends a key, until whose time the one before it encrypts.
func (s *Set) appendKey(keys []Key, k Key) []Key {
	keys[len(keys)-1].Until = k.From.Add(s.Life)
	return append(keys[max(0, len(keys)-maxSetKeys+1):], k)
}

// maxSetKeys are in a set at most. Only whoever hastens one key after the other comes that far, and ends old ones early.
const maxSetKeys = MaxOld + 2

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// A Ring is what a server needs of a set at one moment.
type Ring struct {
	Current Key   // encrypts
	Next    Key   // encrypts after it
	Old     []Key // decrypt only, the newest first
}

// At returns the ring of a time. It is false when no key may encrypt then: the set should have been rotated.
func (s *Set) At(now time.Time) (r Ring, ok bool) {
	i := len(s.Keys) - 1
	for i >= 0 && s.Keys[i].From.After(now) {
		i--
	}
	if i < 0 || i == len(s.Keys)-1 && !now.Before(s.Keys[i].From.Add(s.Every)) {
		return r, false
	}
	return Ring{Current: s.Keys[i], Next: s.Keys[min(i+1, len(s.Keys)-1)], Old: s.decrypting(i, now)}, true
}

// decrypting are the first n keys but for those whose time is over, the newest first.
func (s *Set) decrypting(n int, now time.Time) (keys []Key) {
	for _, k := range slices.Backward(s.Keys[:n]) {
		if now.Before(k.Until) {
			keys = append(keys, k)
		}
	}
	return keys
}

// Changes is the next time at which the ring changes by itself, or the set is due for a new key.
func (s *Set) NextChange(now time.Time) time.Time {
	at := now.Add(s.Every)
	for _, k := range s.Keys {
		for _, t := range []time.Time{k.From, k.Until} {
			if t.After(now) {
				at = earlier(at, t)
			}
		}
	}
	return at
}

// bytes derives a key of a format from the secret.
func (k *Key) derive(format string, n int) []byte {
	b, err := hkdf.Key(sha256.New, k.secret[:], nil, "distcache ticket key 1 "+format, n)
	if err != nil {
		panic(err) // only for lengths that no format has
	}
	return b
}

// Format prints the key's ID, whatever the verb: its secret is in no log and no error.
func (k Key) Format(s fmt.State, _ rune) { _, _ = io.WriteString(s, k.ID) }

// setVersion is the version of the form in which sets are stored.
const setVersion = 1

type storedSet struct {
	Version int         `json:"version"`
	Every   int64       `json:"every_ms"`
	Life    int64       `json:"life_ms"`
	Keys    []storedKey `json:"keys"` // none: the set was deleted
}

type storedKey struct {
	ID     string `json:"id"`
	Secret []byte `json:"secret"`
	From   int64  `json:"from_ms"` // unix time
	Until  int64  `json:"until_ms"`
}

// encode gives the value of the set's record.
func (s *Set) encode() []byte {
	out := storedSet{Version: setVersion, Every: s.Every.Milliseconds(), Life: s.Life.Milliseconds()}
	for _, k := range s.Keys {
		out.Keys = append(out.Keys, storedKey{k.ID, k.secret[:], k.From.UnixMilli(), k.Until.UnixMilli()})
	}
	b, err := json.Marshal(out)
	if err != nil {
		panic(err) // it has numbers and bytes only
	}
	return b
}

// errCorrupt has no text of the JSON library's, which could quote what it read.
var errCorrupt = errors.New("the record is no set of ticket keys")

// decode reads the value of a set's record. The set is nil if it was deleted.
func decode(b []byte) (*Set, error) {
	var in storedSet
	switch err := json.Unmarshal(b, &in); {
	case in.Version > setVersion:
		return nil, ErrLater
	case err != nil || in.Version < 1:
		return nil, errCorrupt
	case len(in.Keys) == 0:
		return nil, nil
	}
	s := &Set{Every: time.Duration(in.Every) * time.Millisecond, Life: time.Duration(in.Life) * time.Millisecond}
	if CheckTimes(s.Every, s.Life) != nil || len(in.Keys) > maxSetKeys {
		return nil, errCorrupt
	}
	for _, k := range in.Keys {
		key := Key{ID: k.ID, From: time.UnixMilli(k.From), Until: time.UnixMilli(k.Until)}
		if len(k.Secret) != len(key.secret) || !isID(k.ID) {
			return nil, errCorrupt
		}
		copy(key.secret[:], k.Secret)
		s.Keys = append(s.Keys, key)
	}
	slices.SortFunc(s.Keys, func(a, b Key) int { return cmp.Or(a.From.Compare(b.From), cmp.Compare(a.ID, b.ID)) })
	return s, nil
}

func isID(text string) bool {
	b, err := hex.DecodeString(text)
	return err == nil && len(b) == 4
}

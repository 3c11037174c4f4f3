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

// These constants limit the rotation interval (Every) and the ticket lifetime (Life) of a key set.
const (
	MinEvery = 10 * time.Second
	MaxEvery = 30 * 24 * time.Hour
	MaxLife  = 7 * 24 * time.Hour // the longest ticket lifetime that TLS 1.3 allows

	// MaxOld is the maximum number of old, decrypt-only ticket keys that a key set may need. The number is limited
	// because a TLS server searches all of its keys for every unknown ticket.
	MaxOld = 16
)

// A Set holds the session ticket keys that a fleet of TLS servers shares. A Set is immutable: its methods return a new
// Set.
type Set struct {
	Every time.Duration // Every is the rotation interval: how long each key is used for encryption.
	Life  time.Duration // Life is the ticket lifetime: how long a key still decrypts after it stops encrypting.
	Keys  []Key         // Keys is sorted by From. The last key is the next one to encrypt.
}

// A Key is a secret for encrypting TLS session tickets. The actual key for each server's file format is derived from
// it.
type Key struct {
	ID     string // ID identifies the key in logs and reports. It reveals nothing about the secret.
	secret [32]byte
	From   time.Time // From is when servers start to encrypt with the key. They stop at the next key's From.
	Until  time.Time // Until is when servers stop decrypting with the key.
}

// ErrLater is returned for a key set that was written by a newer version of distcache.
var ErrLater = errors.New("the set of ticket keys was written by a newer version of distcache")

// CheckTimes validates the timing of a set of ticket keys. The parameter "every" is the key rotation interval, and
// "life" is the ticket lifetime. It returns an error if either is out of range, or if together they need too many old
// keys.
func CheckTimes(every, life time.Duration) error {
	switch {
	case every < MinEvery || every > MaxEvery:
		return fmt.Errorf("the rotation interval must be %v to %v, not %v", MinEvery, MaxEvery, every)
	case life < time.Second || life > MaxLife:
		return fmt.Errorf("the ticket lifetime must be 1s to %v, not %v", MaxLife, life)
	case oldKeysNeeded(every, life) > MaxOld:
		return fmt.Errorf("with a new key every %v, tickets that live for %v need %d old keys, but the limit is %d",
			every, life, oldKeysNeeded(every, life), MaxOld)
	}
	return nil
}

// NewSet returns a set of two ticket keys: one that encrypts from now on, and its successor. The caller must have
// validated the rotation interval ("every") and the ticket lifetime ("life") with [CheckTimes].
func NewSet(every, life time.Duration, now time.Time) *Set {
	return (&Set{Every: every, Life: life}).Rotate(now)
}

// oldKeysNeeded returns how many old keys are needed to decrypt all unexpired tickets. The parameter "every" is the key
// rotation interval, and "life" is the ticket lifetime.
func oldKeysNeeded(every, life time.Duration) int { return int((life + every - 1) / every) }

// PropagationTime returns how long it may take until every healthy agent (the program that writes ticket key files) has
// fetched a new key. That is three times PollInterval.
func (s *Set) PropagationTime() time.Duration { return 3 * s.PollInterval() }

// PollInterval returns how often agents poll the set for changes: a 30th of the rotation interval, clamped to between
// one second and one minute.
func (s *Set) PollInterval() time.Duration { return min(max(s.Every/30, time.Second), time.Minute) }

// Rotate returns the set brought up to date at time now: it drops expired keys, and adds a next key if there is none.
// It returns s itself if nothing needs to change.
func (s *Set) Rotate(now time.Time) *Set {
	keys := slices.DeleteFunc(slices.Clone(s.Keys), func(k Key) bool { return !now.Before(k.Until) })
	// The set is empty, or the encryption period of its newest key has ended.
	if n := len(keys); n == 0 || !now.Before(keys[n-1].From.Add(s.Every)) {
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

// RotateEarly returns a copy of the set in which the next key takes over encryption ahead of schedule. The switch
// happens within PropagationTime, the time that all machines need to fetch the key.
func (s *Set) RotateEarly(now time.Time) *Set {
	keys := slices.Clone(s.Rotate(now).Keys)
	next := keys[len(keys)-1]
	next.From = earlier(next.From, now.Add(s.PropagationTime()))
	next.Until = next.From.Add(s.Every + s.Life)
	return &Set{s.Every, s.Life, s.appendKey(keys[:len(keys)-1], next)}
}

// Renew returns a set with the same intervals and entirely new keys. Tickets encrypted with the old keys can no longer
// be resumed.
func (s *Set) Renew(now time.Time) *Set { return NewSet(s.Every, s.Life, now) }

func (s *Set) newKey(from time.Time) Key {
	k := Key{From: from, Until: from.Add(s.Every + s.Life)}
	var id [4]byte
	rand.Read(id[:])
	rand.Read(k.secret[:])
	k.ID = hex.EncodeToString(id[:])
	return k
}

// appendKey appends k to keys, and makes the previous key expire one ticket lifetime after k starts to encrypt. It
// drops the oldest keys beyond maxSetKeys.
func (s *Set) appendKey(keys []Key, k Key) []Key {
	keys[len(keys)-1].Until = k.From.Add(s.Life)
	return append(keys[max(0, len(keys)-maxSetKeys+1):], k)
}

// maxSetKeys is the maximum number of keys in a set. Only repeated early rotations exceed it, and the oldest keys are
// then dropped before they expire.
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

// A Ring holds the ticket keys that a TLS server needs at one point in time.
type Ring struct {
	Current Key   // Current is the encryption key.
	Next    Key   // Next is the key that will replace Current.
	Old     []Key // Old holds earlier keys that only decrypt, newest first.
}

// At returns the ticket keys to use at the given time. It returns false if no key is valid for encryption then, because
// the set was not rotated in time.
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

// decrypting returns the unexpired ticket keys among s.Keys[:n], newest first.
func (s *Set) decrypting(n int, now time.Time) (keys []Key) {
	for _, k := range slices.Backward(s.Keys[:n]) {
		if now.Before(k.Until) {
			keys = append(keys, k)
		}
	}
	return keys
}

// NextChange returns the next time after now when a key starts to encrypt or expires, but no later than one rotation
// interval from now.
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

// derive returns an n-byte ticket key for the named format, derived from k's secret with HKDF.
func (k *Key) derive(format string, n int) []byte {
	b, err := hkdf.Key(sha256.New, k.secret[:], nil, "distcache ticket key 1 "+format, n)
	if err != nil {
		panic(err) // unreachable: no format needs a key too long for HKDF
	}
	return b
}

// Format implements fmt.Formatter. It prints only the key's ID for every verb, so that the secret never appears in a
// log or an error.
func (k Key) Format(s fmt.State, _ rune) { _, _ = io.WriteString(s, k.ID) }

// setVersion is the version of the JSON format in which key sets are stored.
const setVersion = 1

type storedSet struct {
	Version int         `json:"version"`
	Every   int64       `json:"every_ms"`
	Life    int64       `json:"life_ms"`
	Keys    []storedKey `json:"keys"` // Keys is empty in the tombstone of a deleted set.
}

type storedKey struct {
	ID     string `json:"id"`
	Secret []byte `json:"secret"`
	From   int64  `json:"from_ms"` // From and Until are Unix times in milliseconds.
	Until  int64  `json:"until_ms"`
}

// encode returns the set as JSON, the form in which it is stored.
func (s *Set) encode() []byte {
	out := storedSet{Version: setVersion, Every: s.Every.Milliseconds(), Life: s.Life.Milliseconds()}
	for _, k := range s.Keys {
		out.Keys = append(out.Keys, storedKey{k.ID, k.secret[:], k.From.UnixMilli(), k.Until.UnixMilli()})
	}
	b, err := json.Marshal(out)
	if err != nil {
		panic(err) // unreachable: a storedSet can always be marshaled
	}
	return b
}

// errCorrupt is returned for a record that is not a valid key set. It deliberately omits the JSON decoder's error,
// which could quote secret data.
var errCorrupt = errors.New("the stored set of ticket keys is corrupt")

// decode parses a stored set of ticket keys. It returns nil, nil if b marks the set as deleted.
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

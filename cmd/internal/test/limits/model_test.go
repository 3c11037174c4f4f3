package limits

import (
	"slices"
	"testing"
)

// A content is the state of one key, or of one field of a hash. The zero content means that the key does not exist.
type content struct {
	offset, size int   // The value is this part of the site's random text.
	expiry       int64 // The key expires at this Unix time, in milliseconds. It is 0 for a field.
}

func (c content) exists() bool { return c.size > 0 }

// An effect returns the content that a write leaves in a key, given the key's previous content. Effects are idempotent.
type effect func(content) content

func becomes(c content) effect { return func(content) content { return c } }

func expiresAt(expiry int64) effect {
	return func(c content) content {
		if c.exists() {
			c.expiry = expiry
		}
		return c
	}
}

// A modelKey tracks the contents that one key, or one field of a hash, may have. Its invariants are:
//
//  1. The cluster's content is always among the possible contents.
//  2. A write whose outcome is unknown may take effect at any later time, even after later writes, or never.
//  3. A key without such writes has exactly one possible content. Evictions are not modeled here; see database.limited.
type modelKey struct {
	name     string
	db       *database
	possible []content // possible[0] is the content that results from the acknowledged writes alone.
	inDoubt  []effect
	changed  bool // changed is true if the key was written since it was last compared with the cluster.
}

func newModelKey(db *database, name string) *modelKey {
	return &modelKey{name: name, db: db, possible: []content{{}}}
}

// expected returns the content that results from the acknowledged writes.
func (k *modelKey) expected() content { return k.possible[0] }

// acknowledge records a write that has succeeded.
func (k *modelKey) acknowledge(e effect) {
	var after []content
	for _, c := range k.possible {
		after = append(after, e(c))
	}
	k.reset(after)
}

// doubt records a write whose outcome is unknown.
func (k *modelKey) doubt(e effect) {
	k.inDoubt = append(k.inDoubt, e)
	k.reset(k.possible)
}

// reset makes the given contents possible, and every content to which the writes in doubt can change them.
func (k *modelKey) reset(contents []content) {
	k.possible = nil
	k.changed = true
	for _, c := range contents {
		k.allow(c)
	}
}

func (k *modelKey) allow(c content) {
	if slices.Contains(k.possible, c) {
		return
	}
	k.possible = append(k.possible, c)
	for _, e := range k.inDoubt {
		k.allow(e(c))
	}
}

// mayExist reports whether the cluster may have the key.
func (k *modelKey) mayExist() bool { return slices.ContainsFunc(k.possible, content.exists) }

// mayBeMissing reports whether the cluster may lack the key.
func (k *modelKey) mayBeMissing() bool {
	return k.db.limited || slices.Contains(k.possible, content{})
}

func TestModelOfUnknownOutcomes(t *testing.T) {
	key := newModelKey(&database{}, "key")
	want := func(contents ...content) {
		t.Helper()
		if !slices.Equal(key.possible, contents) {
			t.Fatalf("the possible contents are %v, want %v", key.possible, contents)
		}
	}
	first, second := content{size: 1, expiry: 10}, content{size: 2, expiry: 20}
	key.acknowledge(expiresAt(5))
	want(content{})
	key.acknowledge(becomes(first))
	want(first)
	key.doubt(expiresAt(30))
	want(first, content{size: 1, expiry: 30})
	key.acknowledge(becomes(second)) // The write in doubt may overtake this write.
	want(second, content{size: 2, expiry: 30})
	key.acknowledge(becomes(content{}))
	want(content{})
}

// Package keyprefix groups keys by their prefixes, such as "shop:cart:", in bounded memory.
//
// A prefix is up to four leading words of a key, each with the separators that follow it. The ID in a key may happen to
// begin like a word, so a rare prefix is counted under the next shorter one.
package keyprefix

import (
	"bytes"
	"cmp"
	"slices"
)

const (
	maxWords      = 4
	maxWordBytes  = 32
	maxDigits     = 2 // the number of digits that may end a word, as in "oauth2"
	maxSeparators = 4 // per word

	// A Tree remembers at most maxPrefixes prefixes, and at most maxChildren that extend the same prefix. It counts
	// further prefixes under the next shorter one.
	maxPrefixes = 1 << 15
	maxChildren = 1 << 12

	// A prefix is rare if it has less than 1/rareDivisor of the keys, and of the bytes, of the next shorter prefix.
	rareDivisor = 100

	djangoVersion = ":1:" // Django starts every key with it.
)

// A Group describes the keys that have a prefix, and that belong to no group with a longer prefix.
type Group struct {
	Prefix       string
	Keys         int64
	Bytes        int64
	Largest      string // the largest key; empty if all sizes are 0
	LargestBytes int64
}

// merge adds the keys of other to g.
func (g *Group) merge(other Group) {
	g.Keys += other.Keys
	g.Bytes += other.Bytes
	if other.LargestBytes > g.LargestBytes {
		g.Largest, g.LargestBytes = other.Largest, other.LargestBytes
	}
}

// A Tree counts keys by prefix. The zero value is empty. A Tree is not safe for concurrent use.
type Tree struct {
	// Common is a prefix that all keys have. Words are counted from its end.
	Common string

	root node
	size int // the number of nodes below root
}

type node struct {
	own         Group            // the keys that are counted under no child; Prefix is not set
	keys, bytes int64            // the totals, including the children's
	children    map[string]*node // by the next word
	nextPruning int64            // the value of keys from which Tree.prune may run again
}

// Add counts key, whose size in bytes is size. It does not retain key.
func (t *Tree) Add(key []byte, size int64) {
	n, rest := &t.root, key[len(t.Common):]
	for words := 0; ; words++ {
		n.keys++
		n.bytes += size
		if words == maxWords {
			break
		}
		word := rest[:wordLen(rest)]
		child := t.child(n, word)
		if child == nil {
			break
		}
		n, rest = child, rest[len(word):]
	}
	n.own.Keys++
	n.own.Bytes += size
	if size > n.own.LargestBytes {
		n.own.Largest, n.own.LargestBytes = string(key), size
	}
}

// child returns the child of n for word, and creates it if necessary. It returns nil if word is empty, or if there is
// no room.
func (t *Tree) child(n *node, word []byte) *node {
	child := n.children[string(word)]
	if child != nil || len(word) == 0 {
		return child
	}
	if len(n.children) == maxChildren && n.keys >= n.nextPruning {
		t.prune(n)
	}
	if len(n.children) == maxChildren || t.size == maxPrefixes {
		return nil
	}
	if n.children == nil {
		n.children = make(map[string]*node)
	}
	child = new(node)
	n.children[string(word)] = child
	t.size++
	return child
}

// prune makes room among the children of n, by giving their keys to n if they have only a single small one.
func (t *Tree) prune(n *node) {
	n.nextPruning = n.keys + maxChildren // This keeps the cost per key constant, even if no child can go.
	for word, child := range n.children {
		if child.keys == 1 && child.isSmallPartOf(n) {
			t.size -= child.mergeInto(&n.own)
			delete(n.children, word)
		}
	}
}

func (n *node) isSmallPartOf(parent *node) bool {
	return n.keys*rareDivisor < parent.keys && n.bytes*rareDivisor <= parent.bytes
}

// wordLen returns the length of the first word of b, with the separators around it. It returns 0 if b does not start
// with a word, or if no separator follows the word.
func wordLen(b []byte) int {
	start := 0
	if bytes.HasPrefix(b, []byte(djangoVersion)) {
		start = len(djangoVersion)
	}
	start = skip(b, start, maxSeparators, isSeparator)
	afterLetters := skip(b, start, maxWordBytes, isLetter)
	afterDigits := skip(b, afterLetters, maxDigits, isDigit)
	end := skip(b, afterDigits, maxSeparators, isSeparator)
	if afterLetters == start || end == afterDigits {
		return 0
	}
	// The symbols of base64 after the first separator probably belong to an ID.
	return afterDigits + 1 + len(bytes.TrimRight(b[afterDigits+1:end], "-_+/"))
}

// skip returns the position after the matching bytes that begin at b[from]. It skips at most limit bytes.
func skip(b []byte, from, limit int, matches func(byte) bool) int {
	end := min(len(b), from+limit)
	for from < end && matches(b[from]) {
		from++
	}
	return from
}

// isLetter reports whether c is an ASCII letter, or part of another character in UTF-8.
func isLetter(c byte) bool { return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || c >= 0x80 }

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

func isSeparator(c byte) bool { return ' ' <= c && c <= '~' && !isLetter(c) && !isDigit(c) }

// Groups returns the groups that have keys, with the most bytes first, and then the most keys. Every key is in exactly
// one group. The keys without a word are in the group whose prefix is t.Common.
func (t *Tree) Groups() []Group {
	var groups []Group
	for word, child := range t.root.children { // A first word names an application, so it is never too rare.
		groups = child.appendGroups(groups, t.Common+word)
	}
	if rest := t.root.own; rest.Keys > 0 {
		rest.Prefix = t.Common
		groups = append(groups, rest)
	}
	slices.SortFunc(groups, compare)
	return groups
}

// Largest is like Groups, but returns at most n groups, and then the group whose prefix is t.Common, with all other
// keys.
func (t *Tree) Largest(n int) (largest []Group) {
	rest := Group{Prefix: t.Common}
	for _, g := range t.Groups() {
		if g.Prefix != t.Common && len(largest) < n {
			largest = append(largest, g)
		} else {
			rest.merge(g)
		}
	}
	if rest.Keys > 0 {
		largest = append(largest, rest)
	}
	return largest
}

func compare(a, b Group) int {
	return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(b.Keys, a.Keys), cmp.Compare(a.Prefix, b.Prefix))
}

// appendGroups appends the groups of n, whose prefix is given, and those of its children that are not rare.
func (n *node) appendGroups(groups []Group, prefix string) []Group {
	own := n.own
	own.Prefix = prefix
	for word, child := range n.children {
		if child.keys == 1 || child.isSmallPartOf(n) {
			child.mergeInto(&own)
		} else {
			groups = child.appendGroups(groups, prefix+word)
		}
	}
	if own.Keys > 0 {
		groups = append(groups, own)
	}
	return groups
}

// mergeInto adds all keys of n and of its children to g. It returns the number of those nodes.
func (n *node) mergeInto(g *Group) (nodes int) {
	g.merge(n.own)
	for _, child := range n.children {
		nodes += child.mergeInto(g)
	}
	return nodes + 1
}

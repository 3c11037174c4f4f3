package hub

import (
	"iter"
	"slices"

	"github.com/distcache/distcache/internal/base/ilist"
	"github.com/distcache/distcache/wire"
)

// An index finds the subscriptions that match an event. That takes one lookup for the exact key, and one lookup per
// distinct length of the subscribed prefixes.
type index struct {
	buckets  map[bucketName]*bucket
	lengths  []int       // the distinct lengths of the subscribed prefixes, in ascending order
	prefixes map[int]int // the number of subscribed prefixes of each length
}

type bucketName struct {
	key    string
	prefix bool
}

// A bucket holds the subscriptions to one key or one prefix, oldest first.
type bucket struct {
	ilist.List[Subscription, *Subscription]
	kinds wire.Kinds // includes the kinds of all of the bucket's subscriptions
}

func newIndex() index {
	return index{buckets: make(map[bucketName]*bucket), prefixes: make(map[int]int)}
}

func (x *index) add(s *Subscription) {
	name := bucketName{s.Key, s.Prefix}
	b := x.buckets[name]
	if b == nil {
		b = new(bucket)
		x.buckets[name] = b
		if s.Prefix {
			x.countPrefix(len(s.Key), 1)
		}
	}
	b.kinds |= s.Kinds
	b.Push(s)
}

func (x *index) remove(s *Subscription) {
	name := bucketName{s.Key, s.Prefix}
	b := x.buckets[name]
	b.Remove(s)
	if b.First() != nil {
		return
	}
	delete(x.buckets, name)
	if s.Prefix {
		x.countPrefix(len(s.Key), -1)
	}
}

// countPrefix adds delta to the number of subscribed prefixes of the given length.
func (x *index) countPrefix(length, delta int) {
	x.prefixes[length] += delta
	switch at, listed := slices.BinarySearch(x.lengths, length); {
	case !listed:
		x.lengths = slices.Insert(x.lengths, at, length)
	case x.prefixes[length] == 0:
		x.lengths = slices.Delete(x.lengths, at, at+1)
		delete(x.prefixes, length)
	}
}

// all returns an iterator over all subscriptions.
func (x *index) all() iter.Seq[*Subscription] {
	return func(yield func(*Subscription) bool) {
		for _, b := range x.buckets {
			for s := b.First(); s != nil; s = b.Next(s) {
				if !yield(s) {
					return
				}
			}
		}
	}
}

// matching returns an iterator over the subscriptions that match e. As in Redis, subscriptions to the exact name come
// before subscriptions to prefixes.
func (x *index) matching(e *wire.Event) iter.Seq[*Subscription] {
	return func(yield func(*Subscription) bool) {
		if e.Kind == wire.Emptied {
			for _, b := range x.buckets {
				if !b.visit(e, yield) {
					return
				}
			}
			return
		}
		if !x.buckets[bucketName{e.Key, false}].visit(e, yield) {
			return
		}
		for _, n := range x.lengths {
			if n > len(e.Key) || !x.buckets[bucketName{e.Key[:n], true}].visit(e, yield) {
				return
			}
		}
	}
}

// visit calls yield for each subscription in b that wants the kind and database of e. It returns false if yield does. b
// may be nil.
func (b *bucket) visit(e *wire.Event, yield func(*Subscription) bool) bool {
	if b == nil || b.kinds&e.Kind == 0 {
		return true
	}
	for s := b.First(); s != nil; s = b.Next(s) {
		isWanted := s.Kinds&e.Kind != 0 && (s.DB == e.DB || s.DB == AnyDB)
		if isWanted && !yield(s) {
			return false
		}
	}
	return true
}

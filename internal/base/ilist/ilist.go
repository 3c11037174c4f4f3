// Package ilist has intrusive lists: elements hold their own links. Adding an element allocates nothing, and any
// element can be removed in constant time. Only one goroutine may use a list at a time.
package ilist

// Links are embedded in a type to make it an element of a List. An element can be in one list at a time.
type Links[T any] struct{ prev, next *T }

// InList returns the element's links. Only List should call it.
func (l *Links[T]) InList() *Links[T] { return l }

// An Element is a pointer to a type that embeds Links.
type Element[T any] interface {
	*T
	InList() *Links[T]
}

// A List holds elements in the order in which they were pushed. The zero value is empty.
type List[T any, E Element[T]] struct{ first, last *T }

// First returns the oldest element, or nil if the list is empty.
func (l *List[T, E]) First() *T { return l.first }

// Next returns the element after e, or nil if e is the last element. e must be in the list.
func (l *List[T, E]) Next(e *T) *T { return E(e).InList().next }

// Push appends e to the list. e must not already be in a list.
func (l *List[T, E]) Push(e *T) {
	*E(e).InList() = Links[T]{prev: l.last}
	if l.last == nil {
		l.first = e
	} else {
		E(l.last).InList().next = e
	}
	l.last = e
}

// PushFront is like Push, but makes e the first element.
func (l *List[T, E]) PushFront(e *T) {
	*E(e).InList() = Links[T]{next: l.first}
	if l.first == nil {
		l.last = e
	} else {
		E(l.first).InList().prev = e
	}
	l.first = e
}

// Remove removes e, which must be in the list.
func (l *List[T, E]) Remove(e *T) {
	at := E(e).InList()
	if at.prev == nil {
		l.first = at.next
	} else {
		E(at.prev).InList().next = at.next
	}
	if at.next == nil {
		l.last = at.prev
	} else {
		E(at.next).InList().prev = at.prev
	}
	*at = Links[T]{}
}

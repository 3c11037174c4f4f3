//go:build !next

package level

// next is the number of test-only format levels included in Newest. It is 1 in builds with the tag "next", which tests
// use to simulate a future release with new format numbers.
const next = 0

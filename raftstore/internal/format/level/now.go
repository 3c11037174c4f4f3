//go:build !next

package level

// next is the number of extra, test-only format levels that this build supports. It is 0 in a normal build. Tests
// simulate a future release with the build tag "next", which makes it 1.
const next = 0

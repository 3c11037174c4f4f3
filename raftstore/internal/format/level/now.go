//go:build !next

package level

// next is 1 in builds with the tag "next". They read one level more, which changes every format at once: tests run them
// in the place of a later release.
const next = 0

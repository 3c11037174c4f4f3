//go:build !next

package level

// next is added to Newest. It is 1 in builds with the tag "next", which support one extra level that changes every
// format number. Tests use such builds to stand in for a future release.
const next = 0

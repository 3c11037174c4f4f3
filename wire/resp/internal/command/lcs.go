package command

import (
	"slices"

	"github.com/distcache/distcache/wire/resp/internal/reply"
)

// maxLCS is the maximum product of the lengths of the two strings that the LCS command compares. A comparison of that
// size takes about 50 ms and 32 MiB.
const maxLCS = 16 << 20

// A match is a substring of size bytes that two strings have in common. a and b are its exclusive end offsets in the
// two strings.
type match struct{ a, b, size int }

// lcs executes LCS key1 key2 [LEN] [IDX] [MINMATCHLEN length] [WITHMATCHLEN].
func (c *Call) lcs() error {
	var length, places, sizes bool
	minLen := int64(0)
	for rest := c.Args[3:]; len(rest) > 0; rest = rest[1:] {
		switch {
		case ArgIs(rest[0], "LEN"):
			length = true
		case ArgIs(rest[0], "IDX"):
			places = true
		case ArgIs(rest[0], "WITHMATCHLEN"):
			sizes = true
		case ArgIs(rest[0], "MINMATCHLEN") && len(rest) > 1:
			var isNumber bool
			if minLen, isNumber = ParseInt(rest[1]); !isNumber {
				return reply.NotInteger
			}
			rest = rest[1:]
		default:
			return reply.SyntaxError
		}
	}
	if length && places {
		return reply.Static("-ERR If you want both the length and indexes, please just use IDX.\r\n")
	}
	a, _, err := c.str(c.Args[1])
	if err != nil {
		return err
	}
	b, _, err := c.str(c.Args[2])
	if err != nil {
		return err
	}
	if (len(a)+1)*(len(b)+1) > maxLCS {
		return reply.Static("-LIMIT Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len\r\n")
	}
	if err := c.Reserve(2*(len(a)+1)*(len(b)+1) + 2*SliceCost*min(len(a), len(b))); err != nil {
		return err
	}
	common, matches := longestCommon(a, b)
	switch {
	case length:
		c.Number(int64(len(common)))
	case !places:
		c.Bulk(common)
	default:
		matches = slices.DeleteFunc(matches, func(m match) bool { return int64(m.size) < minLen })
		c.MapHeader(2)
		c.Text("matches")
		c.Array(len(matches))
		for _, m := range matches {
			c.Array(map[bool]int{false: 2, true: 3}[sizes])
			for _, end := range []int{m.a, m.b} {
				c.Array(2)
				c.Number(int64(end - m.size))
				c.Number(int64(end - 1))
			}
			if sizes {
				c.Number(int64(m.size))
			}
		}
		c.Text("len")
		c.Number(int64(len(common)))
	}
	return nil
}

// longestCommon returns the longest common subsequence of a and b, using dynamic programming. It also returns the
// pieces of the subsequence that are contiguous in both strings, from last to first.
func longestCommon(a, b []byte) (common []byte, matches []match) {
	width := len(b) + 1
	// sizes[i*width+j] is the length of the longest common subsequence of a[:i] and b[:j]. It fits in 16 bits because
	// it is at most the square root of maxLCS.
	sizes := make([]uint16, (len(a)+1)*width)
	for i := 1; i <= len(a); i++ {
		for j := 1; j < width; j++ {
			if at := i*width + j; a[i-1] == b[j-1] {
				sizes[at] = sizes[at-width-1] + 1
			} else {
				sizes[at] = max(sizes[at-width], sizes[at-1])
			}
		}
	}
	for i, j := len(a), len(b); i > 0 && j > 0; {
		if a[i-1] == b[j-1] {
			last := len(matches) - 1
			if last >= 0 && matches[last].a-matches[last].size == i && matches[last].b-matches[last].size == j {
				matches[last].size++
			} else {
				matches = append(matches, match{i, j, 1})
			}
			common = append(common, a[i-1])
			i, j = i-1, j-1
		} else if sizes[(i-1)*width+j] > sizes[i*width+j-1] {
			i--
		} else {
			j--
		}
	}
	slices.Reverse(common)
	return common, matches
}

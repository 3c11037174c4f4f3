package resp

import (
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/distcache/distcache/internal/base/scanorder"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

const (
	defaultScanCount = 10    // how many SCAN looks at unless it is told otherwise
	maxScanCount     = 10000 // how many at most, whatever it is told
)

// scanOptions are those of SCAN, and of HSCAN and its kin, which have no types.
type scanOptions struct {
	pattern string
	count   int64
	kind    string // empty: any
}

// scanOptions reads [MATCH PATTERN] [COUNT NUMBER] [TYPE TYPE].
func (c *call) scanOptions(args [][]byte) (o scanOptions, err error) {
	o = scanOptions{pattern: "*", count: defaultScanCount}
	for ; len(args) > 0; args = args[2:] {
		switch {
		case len(args) < 2:
			return o, syntaxError
		case is(args[0], "MATCH"):
			o.pattern = string(args[1])
		case is(args[0], "TYPE") && c.is("scan"):
			o.kind = strings.ToLower(string(args[1]))
		case is(args[0], "COUNT"):
			var isNumber bool
			if o.count, isNumber = integer(args[1]); !isNumber {
				return o, notInteger
			} else if o.count < 1 {
				return o, syntaxError
			}
		default:
			return o, syntaxError
		}
	}
	return o, nil
}

// scan carries out SCAN CURSOR [MATCH PATTERN] [COUNT NUMBER] [TYPE TYPE].
func (c *call) scan() error {
	cursor, err := strconv.ParseUint(string(c.args[1]), 10, 64)
	if err != nil {
		return staticReply("-ERR invalid cursor\r\n")
	}
	o, err := c.scanOptions(c.args[2:])
	if err != nil {
		return err
	}
	if err := c.reserve(int(min(o.count, maxScanCount)) * foundCost); err != nil {
		return err
	}
	found, next, err := c.scanStep(cursor, int(min(o.count, maxScanCount)), prefixOf(o.pattern))
	if err != nil {
		return err
	}
	all, m := found[:0], newMatcher(o.pattern)
	for _, f := range found {
		if (o.kind == "" || o.kind == f.Type.String()) && m.matches(f.Key) {
			all = append(all, f)
		}
	}
	if m.stepsLeft < 0 {
		return slowPattern
	}
	c.array(2)
	c.text(strconv.FormatUint(next, 10))
	c.array(len(all))
	for _, f := range all {
		c.text(f.Key)
	}
	return nil
}

// scanStep returns one step of a scan of the selected database. Inside a transaction or script, it makes the commit
// depend on the set of keys.
func (c *call) scanStep(cursor uint64, count int, prefix string) (found []store.Found, next uint64, err error) {
	if inScript := c.scriptConn != nil; inScript || c.transaction != nil {
		return c.tx.Scan(c.db, cursor, count, prefix)
	}
	return c.tx.ScanAlone(c.db, cursor, count, prefix)
}

// listKeys runs KEYS PATTERN. It asks for all keys in one atomic step, and needs more steps only if the database
// exceeds the limits in package scanorder.
func (c *call) listKeys() error {
	if err := c.reserve(maxScanCost); err != nil {
		return err
	}
	pattern := string(c.args[1])
	var all []string
	seen := make(map[string]struct{})
	size := 0
	for cursor := uint64(0); ; {
		found, next, err := c.scanStep(cursor, scanorder.All, prefixOf(pattern))
		if err != nil {
			return err
		}
		m := newMatcher(pattern)
		for _, f := range found {
			if _, twice := seen[f.Key]; !twice && m.matches(f.Key) {
				seen[f.Key] = struct{}{}
				all = append(all, f.Key)
				if size += len(f.Key) + keyCost; !c.fits(size) {
					return replyTooLarge
				}
			}
		}
		if m.stepsLeft < 0 {
			return slowPattern
		}
		if c.tx.Context().Err() != nil {
			return wire.Disconnected
		}
		if cursor = next; cursor == 0 {
			break
		}
	}
	c.array(len(all))
	for _, key := range all {
		c.text(key)
	}
	return nil
}

// randomKey carries out RANDOMKEY: it chooses among the keys behind a random place.
func (c *call) randomKey() error {
	const enough = 64
	var all []store.Found
	from := rand.Uint64N(1 << scanorder.CursorBits)
	for cursor, wrapped := from, false; len(all) < enough && (!wrapped || cursor < from); {
		found, next, err := c.scanStep(cursor, enough, "")
		if err != nil {
			return err
		}
		all = append(all, found...)
		if cursor = next; next == 0 {
			if wrapped {
				break
			}
			wrapped = true
		}
	}
	if len(all) == 0 { // a key that was renamed between the steps may have been missed
		err := c.reserve(maxScanCost)
		if err != nil {
			return err
		}
		if all, _, err = c.scanStep(0, scanorder.All, ""); err != nil {
			return err
		}
	}
	if len(all) == 0 {
		c.null()
		return nil
	}
	c.text(all[rand.IntN(len(all))].Key)
	return nil
}

// dbSize carries out DBSIZE.
func (c *call) dbSize() error {
	size, err := c.tx.Size(c.db, functionsName)
	c.number(int64(size))
	return err
}

// count counts the records of all databases, without that of the functions.
func (c *call) count() (all dbCounts, err error) {
	if all, err = c.tx.Count(); err != nil || all[functionsName.DB].Records == 0 {
		return all, err
	}
	functions, err := c.tx.Look(functionsName)
	if functions != nil {
		all[functionsName.DB].Records--
	}
	return all, err
}

// prefixOf is what all that a pattern matches begins with.
func prefixOf(pattern string) string {
	if i := strings.IndexAny(pattern, `*?[\`); i >= 0 {
		return pattern[:i]
	}
	return pattern
}

// A matcher finds what a pattern matches. It gives up when that takes too long: a long pattern that nearly matches a
// long text at each of its places would take hours.
type matcher struct {
	pattern   string
	stepsLeft int // so many bytes of the pattern are still looked at; negative: it has given up
}

const slowPattern = staticReply("-ERR it takes too long to look for this pattern\r\n")

func newMatcher(pattern string) *matcher {
	const maxSteps = 1 << 28 // take about a second
	return &matcher{pattern, maxSteps}
}

func matches(pattern, s string) bool { return newMatcher(pattern).matches(s) }

// matches tells whether a pattern of Redis matches a text: * any bytes, ? any byte, [a-c] or [^a-c] one of several, and
// a backslash before what is meant as it is.
func (m *matcher) matches(s string) bool {
	pattern := m.pattern
	// After a star that could match more, all goes on from there: an earlier star needs no other try.
	star, from := -1, 0
	p, i := 0, 0
	for i < len(s) {
		if m.stepsLeft--; m.stepsLeft < 0 {
			return false
		}
		if p < len(pattern) && pattern[p] == '*' {
			star, from = p, i
			p++
			continue
		}
		n, ok := matchOne(pattern[p:], s[i])
		if m.stepsLeft -= n; ok {
			p += n
			i++
			continue
		}
		if star < 0 {
			return false
		}
		from++
		p, i = star+1, from
	}
	m.stepsLeft -= len(pattern) - p
	return strings.Trim(pattern[p:], "*") == ""
}

// matchOne tells whether the first element of a pattern matches a byte, and how long the element is.
func matchOne(pattern string, b byte) (n int, ok bool) {
	switch {
	case pattern == "":
		return 0, false
	case pattern[0] == '?':
		return 1, true
	case pattern[0] == '\\' && len(pattern) > 1:
		return 2, pattern[1] == b
	case pattern[0] != '[':
		return 1, pattern[0] == b
	}
	n = 1
	not := n < len(pattern) && pattern[n] == '^'
	if not {
		n++
	}
	for ; n < len(pattern) && pattern[n] != ']'; n++ {
		switch {
		case pattern[n] == '\\' && n+1 < len(pattern):
			n++
			ok = ok || pattern[n] == b
		case n+2 < len(pattern) && pattern[n+1] == '-':
			low, high := pattern[n], pattern[n+2]
			ok = ok || b >= min(low, high) && b <= max(low, high)
			n += 2
		default:
			ok = ok || pattern[n] == b
		}
	}
	return min(n+1, len(pattern)), ok != not
}

package command

import (
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/distcache/distcache/internal/base/scanorder"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp/internal/glob"
	"github.com/distcache/distcache/wire/resp/internal/reply"
	"github.com/distcache/distcache/wire/store"
)

const (
	defaultScanCount = 10    // number of keys that SCAN examines if COUNT is not given
	maxScanCount     = 10000 // maximum number of keys that one SCAN examines, whatever its COUNT
)

// scanOptions holds the options of SCAN, HSCAN, SSCAN and ZSCAN. Only SCAN accepts TYPE.
type scanOptions struct {
	pattern string
	count   int64
	kind    string // value of the TYPE option, or "" for any type
}

// scanOptions parses the options [MATCH pattern] [COUNT count] [TYPE type].
func (c *Call) scanOptions(args [][]byte) (o scanOptions, err error) {
	o = scanOptions{pattern: "*", count: defaultScanCount}
	for ; len(args) > 0; args = args[2:] {
		switch {
		case len(args) < 2:
			return o, reply.SyntaxError
		case ArgIs(args[0], "MATCH"):
			o.pattern = string(args[1])
		case ArgIs(args[0], "TYPE") && c.Is("scan"):
			o.kind = strings.ToLower(string(args[1]))
		case ArgIs(args[0], "COUNT"):
			var isNumber bool
			if o.count, isNumber = ParseInt(args[1]); !isNumber {
				return o, reply.NotInteger
			} else if o.count < 1 {
				return o, reply.SyntaxError
			}
		default:
			return o, reply.SyntaxError
		}
	}
	return o, nil
}

// scan executes SCAN cursor [MATCH pattern] [COUNT count] [TYPE type].
func (c *Call) scan() error {
	cursor, err := strconv.ParseUint(string(c.Args[1]), 10, 64)
	if err != nil {
		return reply.Static("-ERR invalid cursor\r\n")
	}
	o, err := c.scanOptions(c.Args[2:])
	if err != nil {
		return err
	}
	if err := c.Reserve(int(min(o.count, maxScanCount)) * foundCost); err != nil {
		return err
	}
	found, next, err := c.scanStep(cursor, int(min(o.count, maxScanCount)), glob.PrefixOf(o.pattern))
	if err != nil {
		return err
	}
	all, m := found[:0], glob.NewMatcher(o.pattern)
	for _, f := range found {
		if (o.kind == "" || o.kind == f.Type.String()) && m.Matches(f.Key) {
			all = append(all, f)
		}
	}
	if m.GaveUp() {
		return reply.SlowPattern
	}
	c.Array(2)
	c.Text(strconv.FormatUint(next, 10))
	c.Array(len(all))
	for _, f := range all {
		c.Text(f.Key)
	}
	return nil
}

// scanStep returns one page of keys from the selected database, and the cursor for the next page.
//
// Inside MULTI or a script, the list of keys must stay valid until the commit. If another client creates or deletes a
// key before then, the transaction or script is retried.
func (c *Call) scanStep(cursor uint64, count int, prefix string) (found []store.Found, next uint64, err error) {
	if c.InScript || c.InMulti {
		return c.Tx.Scan(c.DB, cursor, count, prefix)
	}
	return c.Tx.ScanAlone(c.DB, cursor, count, prefix)
}

// listKeys executes KEYS pattern. It normally gets all keys from one scan of the store, so the result is a consistent
// snapshot. It needs several scans only if the database is too large for one (see package scanorder).
func (c *Call) listKeys() error {
	if err := c.Reserve(maxScanCost); err != nil {
		return err
	}
	pattern := string(c.Args[1])
	var all []string
	seen := make(map[string]struct{})
	size := 0
	for cursor := uint64(0); ; {
		found, next, err := c.scanStep(cursor, scanorder.All, glob.PrefixOf(pattern))
		if err != nil {
			return err
		}
		m := glob.NewMatcher(pattern)
		for _, f := range found {
			if _, twice := seen[f.Key]; !twice && m.Matches(f.Key) {
				seen[f.Key] = struct{}{}
				all = append(all, f.Key)
				if size += len(f.Key) + KeyCost; !c.Fits(size) {
					return reply.TooLarge
				}
			}
		}
		if m.GaveUp() {
			return reply.SlowPattern
		}
		if c.Tx.Context().Err() != nil {
			return wire.Disconnected
		}
		if cursor = next; cursor == 0 {
			break
		}
	}
	c.Array(len(all))
	for _, key := range all {
		c.Text(key)
	}
	return nil
}

// randomKey executes RANDOMKEY. It scans about 64 keys from a random cursor position and picks one of them.
func (c *Call) randomKey() error {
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
	// If no key was found, confirm with one atomic scan that the database is empty. The separate scans above may have
	// missed a key that was being renamed.
	if len(all) == 0 {
		err := c.Reserve(maxScanCost)
		if err != nil {
			return err
		}
		if all, _, err = c.scanStep(0, scanorder.All, ""); err != nil {
			return err
		}
	}
	if len(all) == 0 {
		c.Null()
		return nil
	}
	c.Text(all[rand.IntN(len(all))].Key)
	return nil
}

// dbSize executes DBSIZE.
func (c *Call) dbSize() error {
	size, err := c.Tx.Size(c.DB, FunctionsName)
	c.Number(int64(size))
	return err
}

// KeyCounts returns the number of keys in each database. It excludes the internal key that stores the FUNCTION
// libraries.
func (c *Call) KeyCounts() (all [wire.Databases]store.Count, err error) {
	if all, err = c.Tx.Count(); err != nil || all[FunctionsName.DB].Records == 0 {
		return all, err
	}
	functions, err := c.Tx.Look(FunctionsName)
	if functions != nil {
		all[FunctionsName.DB].Records--
	}
	return all, err
}

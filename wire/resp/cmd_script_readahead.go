package resp

import (
	"bytes"
	"strconv"

	"github.com/distcache/distcache/wire/store"
)

// This file implements read-ahead for scripts. Many scripts loop over a list of IDs and run a command on one key per
// ID, as Symfony's script for invalidating a cache tag does. Without read-ahead, each key would cost a round trip to
// the store.
//
//  1. The list of IDs is the script's ARGV, or the strings of the latest long array reply.
//  2. A key that contains the next ID of the list is a hit for the pattern "prefix, ID, suffix". After a few hits, the
//     keys that the pattern gives for the following IDs are prefetched. The window grows with the number of hits.
//  3. A wrong guess cannot change a result, because a record that was only prefetched is not in the transaction's read
//     set.

const (
	minReadAheadIDs   = 16      // shortest list of IDs that is worth reading ahead for
	maxReadAheadBytes = 4 << 20 // largest reply whose strings are used as IDs
	minReadAheadHits  = 4       // hits that a pattern needs before its keys are prefetched
	maxReadAheadKeys  = 1024    // most keys that are prefetched at once
	maxKeyPatterns    = 16      // most patterns that are tracked at once
	// maxSkippedIDs is how many IDs a script may pass over between two hits, such as the cursor in a reply to SSCAN or
	// the scores in a reply to ZRANGE.
	maxSkippedIDs = 3
)

// A readAhead predicts the keys that one attempt of a script will use.
type readAhead struct {
	ids      [][]byte
	position int // index in ids of the latest hit
	patterns map[keyPattern]patternUse
	reserved int // bytes of memory that are reserved for ids
}

// A keyPattern describes how a script builds a key from an ID.
type keyPattern struct{ prefix, suffix string }

type patternUse struct {
	hits    int
	fetched int // index of the first ID whose key has not been prefetched
}

// predict records that the script uses the key name, and reports whether the key was a hit. It returns the keys to
// prefetch, if any. values says whether the keys' values will be read, which makes a wrong guess more expensive.
func (a *readAhead) predict(name store.Name, values bool) (ahead []store.Name, hit bool) {
	if len(a.ids) < minReadAheadIDs {
		return nil, false
	}
	key, found, length := []byte(name.Key), 0, 0
	for i := a.position; i < min(len(a.ids), a.position+2+maxSkippedIDs); i++ {
		if len(a.ids[i]) > length && bytes.Contains(key, a.ids[i]) {
			found, length = i, len(a.ids[i])
		}
	}
	if length == 0 {
		return nil, false
	}
	at := bytes.LastIndex(key, a.ids[found])
	pattern := keyPattern{name.Key[:at], name.Key[at+length:]}
	use, known := a.patterns[pattern]
	if !known && (a.patterns == nil || len(a.patterns) == maxKeyPatterns) {
		a.patterns = make(map[keyPattern]patternUse)
	}
	if use.hits++; use.hits >= minReadAheadHits && found >= use.fetched {
		window := use.hits
		if !values {
			window *= 8
		}
		use.fetched = min(found+min(window, maxReadAheadKeys), len(a.ids))
		for _, id := range a.ids[found:use.fetched] {
			// Skip keys that are much longer than this one, which bounds the memory for the predictions.
			if len(id) > 2*length+64 {
				continue
			}
			if next := pattern.prefix + string(id) + pattern.suffix; checkKey([]byte(next)) == "" {
				ahead = append(ahead, store.Name{DB: name.DB, Key: next})
			}
		}
	}
	a.position, a.patterns[pattern] = found, use
	return ahead, true
}

// observe makes the strings of reply the list of IDs, if reply is a long array. It retains reply, and calls reserve to
// reserve the memory for it.
func (a *readAhead) observe(reply []byte, reserve func(bytes int) error) error {
	n := bytes.Count(reply, []byte("\r\n$")) // an upper bound of the number of strings
	if n < minReadAheadIDs || len(reply) > maxReadAheadBytes || reply[0] == '$' || reply[0] == '=' {
		return nil
	}
	if size := cap(reply) + n*sliceCost; size > a.reserved {
		if err := reserve(size - a.reserved); err == overMemoryLimit {
			return nil // The script can run without read-ahead.
		} else if err != nil {
			return err
		}
		a.reserved = size
	}
	*a = readAhead{ids: make([][]byte, 0, n), reserved: a.reserved}
	for len(reply) > 0 {
		var line []byte
		line, reply, _ = bytes.Cut(reply, []byte("\r\n"))
		if digits, isBulk := bytes.CutPrefix(line, []byte("$")); isBulk {
			if size, err := strconv.Atoi(string(digits)); err == nil && size >= 0 && size+2 <= len(reply) {
				a.ids, reply = append(a.ids, reply[:size]), reply[size+2:]
			}
		}
	}
	return nil
}

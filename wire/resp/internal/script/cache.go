package script

import (
	"cmp"
	"crypto/sha1"
	"encoding/hex"
	"fmt"
	"strings"
	"sync"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/distcache/distcache/wire/resp/internal/lua"
)

// A Script is a text that has been compiled.
type Script struct {
	Sum   string // its SHA-1, by which clients name it
	Flags Flags

	program *lua.Program
	size    int
}

// Flags are what a script says about itself in its first line, such as #!lua flags=no-writes.
type Flags uint8

const (
	NoWrites Flags = 1 << iota
	AllowOOM
	AllowStale
	NoCluster
	AllowCrossSlot
	// Declared scripts have such a line. Without allow-oom or no-writes they do not run when there is no room.
	Declared
)

var flagNames = map[string]Flags{"no-writes": NoWrites, "allow-oom": AllowOOM, "allow-stale": AllowStale,
	"no-cluster": NoCluster, "allow-cross-slot-keys": AllowCrossSlot}

// A Refusal is why a script is not run, in Redis' words.
type Refusal string

func (r Refusal) Error() string { return string(r) }

func refusal(format string, args ...any) error { return Refusal(fmt.Sprintf(format, args...)) }

// maxCachedSourceBytes is the most bytes that the texts of all cached scripts may have. Compiled, they take about 40 times as much,
// and at most 110 times.
const maxCachedSourceBytes = 1 << 20

// maxScripts is how many scripts are kept.
const maxScripts = 10_000

// A cache has the scripts that were used last, by their sums. Clients send others again when they hear that they are
// not known.
type cache struct {
	mu    sync.Mutex
	size  int
	limit int // for size, if it is less than maxCachedSourceBytes; 0: none
	bySum *simplelru.LRU[string, *Script]
}

func (c *cache) scripts() *simplelru.LRU[string, *Script] {
	if c.bySum == nil {
		c.bySum, _ = simplelru.NewLRU(maxScripts, func(_ string, s *Script) { c.size -= s.size })
	}
	return c.bySum
}

// SumSize is how long a script's sum is.
const SumSize = 2 * sha1.Size

// Sum gives a text's SHA-1 sum, as clients name scripts.
func Sum(text []byte) string {
	sum := sha1.Sum(text)
	return hex.EncodeToString(sum[:])
}

// Find gives the script with a sum, in any case; nil: it is not known.
func (r *Runner) Find(sum string) *Script {
	r.cache.mu.Lock()
	defer r.cache.mu.Unlock()
	s, _ := r.cache.scripts().Get(strings.ToLower(sum))
	return s
}

// Load compiles a text, unless it is known. The error says in Redis' words what is wrong with it.
func (r *Runner) Load(text []byte) (*Script, error) {
	sum := Sum(text)
	if s := r.Find(sum); s != nil {
		return s, nil
	}
	if len(text) > lua.MaxText {
		return nil, refusal("a script has up to %d bytes here", lua.MaxText)
	}
	s := &Script{Sum: sum, size: len(text)}
	rest, err := s.readFlags(string(text))
	if err != nil {
		return nil, err
	}
	if s.program, err = r.env.Compile("user_script", rest); err != nil {
		return nil, refusal("Error compiling script (new function): %v", err)
	}
	c := &r.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.scripts().Contains(sum) {
		return s, nil // somebody else was quicker
	}
	c.bySum.Add(sum, s)
	for c.size += s.size; c.size > cmp.Or(c.limit, maxCachedSourceBytes); {
		c.bySum.RemoveOldest()
	}
	return s, nil
}

// LimitCache makes later calls of Load keep the cache of compiled scripts within about size bytes.
func (r *Runner) LimitCache(size int) {
	const compiledFactor = 110
	r.cache.mu.Lock()
	defer r.cache.mu.Unlock()
	r.cache.limit = min(max(size/compiledFactor, 2*lua.MaxText), maxCachedSourceBytes)
}

// MaxText is the most bytes of a script or a library.
const MaxText = lua.MaxText

// Flush forgets all scripts.
func (r *Runner) Flush() {
	r.cache.mu.Lock()
	defer r.cache.mu.Unlock()
	r.cache.scripts().Purge()
}

// Scripts tells how many scripts are known, and how many bytes their texts have.
func (r *Runner) Scripts() (n, size int) {
	r.cache.mu.Lock()
	defer r.cache.mu.Unlock()
	return r.cache.scripts().Len(), r.cache.size
}

// readFlags reads the first line, if it begins with #!. What is left keeps the line's end, so that the others have
// their numbers.
func (s *Script) readFlags(text string) (rest string, err error) {
	if !strings.HasPrefix(text, "#!") {
		return text, nil
	}
	line, _, found := strings.Cut(text, "\n")
	words := strings.Fields(line)
	switch {
	case !found:
		return "", refusal("Invalid script shebang")
	case words[0] != "#!lua":
		return "", refusal("Unexpected engine in script shebang: %s", words[0])
	}
	s.Flags = Declared
	for _, word := range words[1:] {
		names, is := strings.CutPrefix(word, "flags=")
		if !is {
			return "", refusal("Unknown lua shebang option: %s", word)
		}
		for _, name := range strings.Split(names, ",") {
			flag, is := flagNames[name]
			if !is && names != "" {
				return "", refusal("Unexpected flag in script shebang: %s", name)
			}
			s.Flags |= flag
		}
	}
	return text[len(line):], nil
}

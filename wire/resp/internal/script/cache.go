package script

import (
	"cmp"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/distcache/distcache/wire/resp/internal/lua"
)

// A Script is a compiled Lua script, as used by EVAL and EVALSHA.
type Script struct {
	Sum   string // hex SHA-1 digest of the source, by which clients refer to the script
	Text  string
	Flags Flags

	program *lua.Program
}

// Flags is the set of flags that a script declares in its shebang line, such as "#!lua flags=no-writes".
type Flags uint8

const (
	NoWrites Flags = 1 << iota
	AllowOOM
	AllowStale
	NoCluster
	AllowCrossSlot
	// Declared is set if the script starts with a "#!lua" line. As in Redis, such a script is refused when the store is
	// full, unless that line lists allow-oom or no-writes.
	Declared
)

var flagNames = map[string]Flags{"no-writes": NoWrites, "allow-oom": AllowOOM, "allow-stale": AllowStale,
	"no-cluster": NoCluster, "allow-cross-slot-keys": AllowCrossSlot}

// A Refusal is an error that explains why a script cannot be run. Its text is sent to the client and follows the
// wording of Redis.
type Refusal string

func (r Refusal) Error() string { return string(r) }

func refusal(format string, args ...any) error { return Refusal(fmt.Sprintf(format, args...)) }

// A limitError is returned when source code exceeds a size limit that Redis does not have.
type limitError string

func (e limitError) Error() string { return string(e) }

// IsLimit reports whether err means that a script or library has exceeded a limit on size, memory or time.
func IsLimit(err error) bool {
	return errors.As(err, new(limitError)) || errors.Is(err, ErrTime) || errors.Is(err, ErrMemory) ||
		errors.Is(err, lua.ErrSteps)
}

// maxCachedSourceBytes is the maximum total source size of all cached scripts. Compiled scripts typically use about 40
// times their source size, and at most 110 times.
const maxCachedSourceBytes = 1 << 20

// maxScripts is the maximum number of scripts in the cache.
const maxScripts = 10_000

// A cache is an LRU cache of compiled scripts, keyed by SHA-1 digest. Eviction is safe because clients resend a script
// when they receive a NOSCRIPT error.
type cache struct {
	mu   sync.Mutex
	size int
	// limit is the maximum total source size of the cached scripts, in bytes. Zero means maxCachedSourceBytes.
	limit int
	bySum *simplelru.LRU[string, *Script]
}

func (c *cache) scripts() *simplelru.LRU[string, *Script] {
	if c.bySum == nil {
		c.bySum, _ = simplelru.NewLRU(maxScripts, func(_ string, s *Script) { c.size -= len(s.Text) })
	}
	return c.bySum
}

// SumSize is the length in bytes of a script's hex-encoded SHA-1 digest.
const SumSize = 2 * sha1.Size

// Sum returns the hex-encoded SHA-1 digest of text. Clients refer to scripts by this digest.
func Sum(text []byte) string {
	sum := sha1.Sum(text)
	return hex.EncodeToString(sum[:])
}

// Find returns the cached script with the SHA-1 digest sum, or nil if there is none. The digest is case-insensitive.
func (r *Runner) Find(sum string) *Script {
	r.cache.mu.Lock()
	defer r.cache.mu.Unlock()
	s, _ := r.cache.scripts().Get(strings.ToLower(sum))
	return s
}

// Load compiles the script text and caches it, or returns the cached script if there is one. The error is a [Refusal]
// that can be sent to the client.
func (r *Runner) Load(text []byte) (*Script, error) {
	sum := Sum(text)
	if s := r.Find(sum); s != nil {
		return s, nil
	}
	if len(text) > lua.MaxText {
		return nil, limitError(fmt.Sprintf("a script has up to %d bytes here", lua.MaxText))
	}
	s := &Script{Sum: sum, Text: string(text)}
	rest, err := s.readFlags(s.Text)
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
		return s, nil // a concurrent Load has already cached the script
	}
	c.bySum.Add(sum, s)
	for c.size += len(text); c.size > cmp.Or(c.limit, maxCachedSourceBytes); {
		c.bySum.RemoveOldest()
	}
	return s, nil
}

// LimitCache limits the memory used by cached compiled scripts to about size bytes. The limit takes effect on later
// calls to Load.
func (r *Runner) LimitCache(size int) {
	const compiledFactor = 110
	r.cache.mu.Lock()
	defer r.cache.mu.Unlock()
	r.cache.limit = min(max(size/compiledFactor, 2*lua.MaxText), maxCachedSourceBytes)
}

// MaxText is the maximum source size in bytes of a script or a library.
const MaxText = lua.MaxText

// Flush removes all scripts from the cache.
func (r *Runner) Flush() {
	r.cache.mu.Lock()
	defer r.cache.mu.Unlock()
	r.cache.scripts().Purge()
}

// Scripts returns the number of cached scripts and their total source size in bytes.
func (r *Runner) Scripts() (n, size int) {
	r.cache.mu.Lock()
	defer r.cache.mu.Unlock()
	return r.cache.scripts().Len(), r.cache.size
}

// readFlags parses the shebang line of text, if there is one, into s.Flags, and returns the remaining source. The
// result keeps the shebang's newline, so that line numbers in errors stay correct.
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

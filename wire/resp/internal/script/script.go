package script

import (
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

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

// SumSize is the length in bytes of a script's hex-encoded SHA-1 digest.
const SumSize = 2 * sha1.Size

// Sum returns the hex-encoded SHA-1 digest of text. Clients refer to scripts by this digest.
func Sum(text []byte) string {
	sum := sha1.Sum(text)
	return hex.EncodeToString(sum[:])
}

// MaxText is the maximum source size in bytes of a script or a library.
const MaxText = lua.MaxText

// CompileScript compiles text without caching it. The error is a [Refusal] that can be sent to the client.
func (r *Runner) CompileScript(text []byte) (*Script, error) {
	if len(text) > lua.MaxText {
		return nil, limitError(fmt.Sprintf("a script has up to %d bytes here", lua.MaxText))
	}
	s := &Script{Sum: Sum(text), Text: string(text)}
	rest, err := s.readFlags(s.Text)
	if err != nil {
		return nil, err
	}
	if s.program, err = r.env.Compile("user_script", rest); err != nil {
		return nil, refusal("Error compiling script (new function): %v", err)
	}
	return s, nil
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
		for name := range strings.SplitSeq(names, ",") {
			flag, is := flagNames[name]
			if !is && names != "" {
				return "", refusal("Unexpected flag in script shebang: %s", name)
			}
			s.Flags |= flag
		}
	}
	return text[len(line):], nil
}

package textfile

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// These are sets of look-alike characters. Word processors silently substitute one for another, and few readers notice.
const (
	doubleQuotes = `"“”„‟«»`
	singleQuotes = `'‘’‚‛`
	dashes       = "‐‑‒–—―−"
)

// Empty reports whether a line of a settings file is blank or contains only a comment.
func Empty(line string) bool {
	line = strings.TrimSpace(line)
	return line == "" || isComment(line)
}

// Cut splits a line of a settings file into the setting's name and the unparsed value, for [Value] or [Fields]. The
// separator is white space, "=", or a ":" directly after the name. The name is converted to lower case, with "_"
// replaced by "-". Leading dashes are removed, so that a flag copied from a command line works.
func Cut(line string) (name, rest string) {
	line = strings.TrimSpace(line)
	name = line
	if i := strings.IndexFunc(line, func(r rune) bool { return r == '=' || r == ':' || unicode.IsSpace(r) }); i >= 0 {
		name, rest = line[:i], strings.TrimPrefix(line[i:], ":")
		rest = strings.TrimPrefix(strings.TrimSpace(rest), "=")
	}
	name = strings.ReplaceAll(strings.ToLower(ToASCII(name)), "_", "-")
	return strings.TrimLeft(name, "-"), strings.TrimSpace(rest)
}

// ToASCII replaces Unicode spaces and typographic dashes and quotes in s with their ASCII equivalents, and removes
// invisible characters. Other characters are unchanged. Use it only on text in which the replaced characters cannot be
// intended.
func ToASCII(s string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r < utf8.RuneSelf:
			return r
		case unicode.IsSpace(r):
			return ' '
		case strings.ContainsRune(dashes, r):
			return '-'
		case strings.ContainsRune(doubleQuotes, r):
			return '"'
		case strings.ContainsRune(singleQuotes, r):
			return '\''
		case isInvisible(r):
			return -1
		}
		return r
	}, s)
}

func isInvisible(r rune) bool { return unicode.Is(unicode.Cf, r) || unicode.IsControl(r) }

// NormalizeDash replaces typographic dashes at the start of word with one ASCII "-". This repairs a command-line flag
// that was copied from a word processor.
func NormalizeDash(word string) string {
	if rest := strings.TrimLeft(word, dashes); rest != word {
		return "-" + strings.TrimLeft(rest, "-")
	}
	return word
}

// CheckArgument rejects a command-line argument that the shell has probably misread: one that ends in a carriage return
// or begins with a typographic quote.
func CheckArgument(s string) error {
	r, _ := utf8.DecodeRuneInString(s)
	switch {
	case strings.HasSuffix(s, "\r"):
		return errorf("ends in a carriage return: save the script that has this command with Unix line endings")
	case r >= utf8.RuneSelf && closingQuotes(s) != "":
		return errorf("begins with a typographic quote (%U), which the shell does not recognize: retype the quote", r)
	}
	return nil
}

// isComment reports whether s starts with a comment marker, "#" or ";".
func isComment(s string) bool { return s != "" && (s[0] == '#' || s[0] == ';') }

// Value parses the value of a setting. A value in double or single quotes is the literal text between the quotes. A
// trailing comment, preceded by white space, is removed. If an unquoted value is ambiguous, Value returns an [Error]
// that explains how to write each meaning.
func Value(s string) (string, error) {
	s = strings.TrimSpace(s)
	if kind := closingQuotes(s); kind != "" {
		value, rest, ok := unquote(s, kind)
		if rest = strings.Trim(rest, ", \t"); !ok || rest != "" && !isComment(rest) {
			return "", errorf("has an unclosed quote: quote the whole value, or remove the quotes")
		}
		return value, nil
	}
	s = stripComment(s)
	if what := ambiguity(s); what != "" {
		return "", errorf("has a value that %s: remove that, or quote the whole value if it is intended",
			what)
	}
	return s, nil
}

// Command parses a setting whose value is a shell command. It leaves inner quotes and comments for the shell to
// interpret. It removes quotes that enclose the whole value, because the shell would treat such a value as a single
// word.
func Command(s string) string {
	s = strings.TrimSpace(s)
	n := len(s)
	startsWithQuote := n > 1 && (s[0] == '"' || s[0] == '\'')
	if startsWithQuote && strings.IndexByte(s[1:], s[0]) == n-2 {
		return s[1 : n-1]
	}
	return s
}

// Fields parses a list of words separated by commas, white space or newlines. A whole word, or its part after "=" or
// ":", may be quoted so that it can contain spaces and commas. Comments extend to the end of their line.
func Fields(s string) (words []string, err error) {
	for line := range strings.Lines(s) {
		for {
			line = strings.TrimLeftFunc(line, isSeparator)
			if line == "" || isComment(line) {
				break
			}
			var word string
			if word, line, err = field(line); err != nil {
				return nil, err
			}
			words = append(words, word)
		}
	}
	return words, nil
}

func isSeparator(r rune) bool { return r == ',' || unicode.IsSpace(r) }

// field parses the first word of line, and returns the word and the rest of the line.
func field(line string) (word, rest string, err error) {
	end := strings.IndexFunc(line, isSeparator)
	if end < 0 {
		end = len(line)
	}
	at := 0 // A quoted part may begin at index at: the start of the word, or just after its first "=" or ":".
	if i := strings.IndexAny(line[:end], "=:"); i >= 0 && closingQuotes(line) == "" {
		at = i + 1
	}
	if kind := closingQuotes(line[at:]); kind != "" {
		value, rest, ok := unquote(line[at:], kind)
		if !ok {
			return "", "", errorf("has an unclosed quote: close it or remove it")
		}
		return line[:at] + value, rest, nil
	}
	word = line[:end]
	// Replace typographic dashes and quotes with ASCII. Do not do so in a file path, where they may be intended.
	if !strings.Contains(word, "/") {
		word = ToASCII(word)
	} else if what := suspiciousChar(word); what != "" {
		return "", "", errorf("%s: remove it, or quote the whole path if it is intended", what)
	}
	return word, line[end:], nil
}

// closingQuotes returns the set of characters that can close the quote at the start of s. It returns "" if s does not
// start with a quote.
func closingQuotes(s string) string {
	r, _ := utf8.DecodeRuneInString(s)
	for _, kind := range []string{doubleQuotes, singleQuotes} {
		if s != "" && strings.ContainsRune(kind, r) {
			return kind
		}
	}
	return ""
}

// unquote splits s, which starts with a quote, into the quoted value and the rest. The second argument lists the
// possible closing quotes. A quote counts as closing only if it is followed by white space, a comma, a comment or the
// end of s. So inner quotes need no escaping.
func unquote(s, kind string) (value, rest string, ok bool) {
	_, first := utf8.DecodeRuneInString(s)
	for i, r := range s[first:] {
		if !strings.ContainsRune(kind, r) {
			continue
		}
		value, rest = s[first:first+i], s[first+i+utf8.RuneLen(r):]
		next, _ := utf8.DecodeRuneInString(rest)
		if rest == "" || next == ',' || unicode.IsSpace(next) || isComment(rest) {
			return value, rest, true
		}
	}
	return "", "", false
}

// stripComment removes a trailing comment, and the white space before it, from s.
func stripComment(s string) string {
	blank := true
	for i, r := range s {
		if blank && isComment(s[i:]) {
			return strings.TrimSpace(s[:i])
		}
		blank = unicode.IsSpace(r)
	}
	return s
}

// ambiguity describes the part of the unquoted value s that may be a mistake, such as a trailing comma. It returns ""
// if s is unambiguous.
func ambiguity(s string) string {
	if s == "" {
		return ""
	}
	switch end := s[len(s)-1]; {
	case end == ',' || end == ';' || end == '\\':
		return fmt.Sprintf("ends in %q", end)
	case strings.Contains(s, `"`) || strings.Count(s, "'") > 1:
		return "contains quotes"
	}
	return suspiciousChar(s)
}

// suspiciousChar describes the first character in s that a word processor, browser or terminal has probably substituted
// or inserted, such as a typographic quote. It returns "" if there is none.
func suspiciousChar(s string) string {
	for i, r := range s {
		switch {
		case r == utf8.RuneError:
			if strings.HasPrefix(s[i:], string(r)) {
				return "has a character that was lost when the text was converted (U+FFFD)"
			}
			if strings.IndexByte(windows1252, s[i]) >= 0 {
				return fmt.Sprintf("has the byte %#x, a Windows-1252 quote, dash or non-breaking space", s[i])
			}
		case r == ' ' || r == '\t':
		case unicode.IsSpace(r):
			return fmt.Sprintf("has a non-standard space character (%U)", r)
		case strings.ContainsRune(dashes, r):
			return fmt.Sprintf("has a word processor's dash (%U)", r)
		case r >= utf8.RuneSelf && strings.ContainsRune(doubleQuotes+singleQuotes, r):
			return fmt.Sprintf("has a word processor's quote (%U)", r)
		case isInvisible(r):
			return fmt.Sprintf("has an invisible character (%U)", r)
		}
	}
	return ""
}

// windows1252 lists the bytes that encode quotes, dashes and the non-breaking space in Windows-1252.
const windows1252 = "\x82\x84\x91\x92\x93\x94\x96\x97\xa0\xab\xbb"

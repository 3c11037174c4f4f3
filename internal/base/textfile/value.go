package textfile

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Characters that stand for each other. Word processors put one in the place of another, and few readers see it.
const (
	doubleQuotes = `"“”„‟«»`
	singleQuotes = `'‘’‚‛`
	dashes       = "‐‑‒–—―−"
)

// Empty tells whether a line of a settings file has nothing on it, or only a comment.
func Empty(line string) bool {
	line = strings.TrimSpace(line)
	return line == "" || isComment(line)
}

// Cut cuts a line of a settings file into a setting's name, in lower case and with "-" between its words, and the text
// of its value for [Value] or [Fields]. Between the two are blanks, "=", or ":" at the name. The line of a setting that
// was copied from a command begins with a dash.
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

// Plain writes a text that has no use for other characters in ASCII: it replaces blanks, dashes and quotes of word
// processors, and drops what can't be seen.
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

// Dash makes a flag of a word whose first dashes a word processor has changed.
func NormalizeDash(word string) string {
	if rest := strings.TrimLeft(word, dashes); rest != word {
		return "-" + strings.TrimLeft(rest, "-")
	}
	return word
}

// Typed refuses a value of the command line that the shell has not read as it was meant.
func CheckArgument(s string) error {
	r, _ := utf8.DecodeRuneInString(s)
	switch {
	case strings.HasSuffix(s, "\r"):
		return errorf("ends in a carriage return: save the script that has this command with Unix ends of lines")
	case r >= utf8.RuneSelf && closingQuotes(s) != "":
		return errorf("begins with a word processor's quote (%U), which means nothing to a shell: type it anew", r)
	}
	return nil
}

// isComment tells whether what follows a blank is a comment.
func isComment(s string) bool { return s != "" && (s[0] == '#' || s[0] == ';') }

// Value reads the one value that stands behind a setting's name. It may be in quotes, double or single; then it is what
// is between them, as it stands. A comment behind it, after a blank, is no part of it. A value without quotes that may
// mean two things is an [Error], which says how either is written.
func Value(s string) (string, error) {
	s = strings.TrimSpace(s)
	if kind := closingQuotes(s); kind != "" {
		value, rest, ok := unquote(s, kind)
		if rest = strings.Trim(rest, ", \t"); !ok || rest != "" && !isComment(rest) {
			return "", errorf("has a quote that is not closed: put the whole in quotes, or none")
		}
		return value, nil
	}
	s = stripComment(s)
	if what := ambiguity(s); what != "" {
		return "", errorf("has a value that %s: write it without, or, if that belongs to it, put the whole in quotes",
			what)
	}
	return s, nil
}

// Command reads a value that is a command for a shell, which reads quotes and comments in it by itself. Quotes around
// all of it are dropped: to the shell they would make one word of it.
func Command(s string) string {
	s = strings.TrimSpace(s)
	if n := len(s); n > 1 && (s[0] == '"' || s[0] == '\'') && strings.IndexByte(s[1:], s[0]) == n-2 {
		return s[1 : n-1]
	}
	return s
}

// Fields reads a list: words with commas, blanks or new lines between them. A word may be in quotes, or what follows
// "=" or ":" in it; blanks and commas are a part of it there. Comments go to the end of their line.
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

// field reads the word with which a line begins.
func field(line string) (word, rest string, err error) {
	end := strings.IndexFunc(line, isSeparator)
	if end < 0 {
		end = len(line)
	}
	at := 0 // where a quote may open
	if i := strings.IndexAny(line[:end], "=:"); i >= 0 && closingQuotes(line) == "" {
		at = i + 1
	}
	if kind := closingQuotes(line[at:]); kind != "" {
		value, rest, ok := unquote(line[at:], kind)
		if !ok {
			return "", "", errorf("has a quote that is not closed: close it, or write none")
		}
		return line[:at] + value, rest, nil
	}
	word = line[:end]
	if !strings.Contains(word, "/") { // no file's name
		word = ToASCII(word)
	} else if what := suspiciousChar(word); what != "" {
		return "", "", errorf("%s: write it without, or, if that belongs to a name, put the whole in quotes", what)
	}
	return word, line[end:], nil
}

// quote is the quotes that could close the one with which a text begins; empty if it begins with none.
func closingQuotes(s string) string {
	r, _ := utf8.DecodeRuneInString(s)
	for _, kind := range []string{doubleQuotes, singleQuotes} {
		if s != "" && strings.ContainsRune(kind, r) {
			return kind
		}
	}
	return ""
}

// unquote cuts a text that begins with a quote behind the one that closes it: the first after which the value can't go
// on. So quotes within need nothing before them.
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

// uncomment cuts a comment and the blanks before it.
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

// doubt says what in a text without quotes may be there by mistake: it is empty if the text can only mean itself.
func ambiguity(s string) string {
	if s == "" {
		return ""
	}
	switch end := s[len(s)-1]; {
	case end == ',' || end == ';' || end == '\\':
		return fmt.Sprintf("ends in %q", end)
	case strings.Contains(s, `"`) || strings.Count(s, "'") > 1:
		return "has quotes within"
	}
	return suspiciousChar(s)
}

// odd names the first character that word processors, browsers or terminals have put in the place of another.
func suspiciousChar(s string) string {
	for i, r := range s {
		switch {
		case r == utf8.RuneError:
			if strings.HasPrefix(s[i:], string(r)) {
				return "has a character that was lost when the text was converted (U+FFFD)"
			}
			if strings.IndexByte(windows1252, s[i]) >= 0 {
				return fmt.Sprintf("has the byte %#x, a word processor's quote, dash or blank in Windows-1252", s[i])
			}
		case r == ' ' || r == '\t':
		case unicode.IsSpace(r):
			return fmt.Sprintf("has a blank of a special kind (%U)", r)
		case strings.ContainsRune(dashes, r):
			return fmt.Sprintf("has a word processor's dash (%U)", r)
		case r >= utf8.RuneSelf && strings.ContainsRune(doubleQuotes+singleQuotes, r):
			return fmt.Sprintf("has a word processor's quote (%U)", r)
		case isInvisible(r):
			return fmt.Sprintf("has a character that can't be seen (%U)", r)
		}
	}
	return ""
}

// windows1252 has the quotes, dashes and the non-breaking space of that encoding.
const windows1252 = "\x82\x84\x91\x92\x93\x94\x96\x97\xa0\xab\xbb"

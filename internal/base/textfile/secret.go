package textfile

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Secret reads the secret that is the first line of a file: what says what it is, as in "password". Clients have to
// give it to the last character, so nothing is dropped from it by guess. There is one way to write each secret: as it
// stands; or, if it then looked like something else (a blank at its end, quotes around it, a comment), in double
// quotes.
func Secret(path, what string) (string, error) {
	b, err := ReadFile(path)
	if err != nil {
		return "", err
	}
	defer clear(b)
	line, _, _ := strings.Cut(string(b), "\n")
	secret, err := parseSecret(line, what)
	return secret, WithPath(path, err)
}

func parseSecret(line, what string) (string, error) {
	n := len(line)
	if strings.TrimSpace(line) == "" || line == `""` {
		return "", &Error{1, "is empty, and should be the " + what}
	}
	problem := secretAmbiguity(line)
	if n > 2 && line[0] == '"' && line[n-1] == '"' && secretAmbiguity(line[1:n-1]) != "" {
		return line[1 : n-1], nil
	}
	if problem != "" {
		return "", &Error{1, fmt.Sprintf("%s: if that is no part of the %s, delete it; if it is, put the whole line, "+
			"as it stands, in double quotes", problem, what)}
	}
	return line, nil
}

// secretAmbiguity says what in a line may be there by mistake: empty if the line can only be the secret.
func secretAmbiguity(line string) string {
	first, _ := utf8.DecodeRuneInString(line)
	last, size := utf8.DecodeLastRuneInString(line)
	switch {
	case line == "":
		return ""
	case unicode.IsSpace(first):
		return "begins with a blank"
	case unicode.IsSpace(last):
		return "ends in a blank"
	case len(line) > size && (containsBoth(doubleQuotes, first, last) || containsBoth(singleQuotes, first, last)):
		return "is in quotes"
	case stripComment("x"+line) != "x"+line, isComment(line) && len(line) > 1 && line[1] == ' ':
		return "has what looks like a comment"
	}
	return suspiciousChar(line)
}

func containsBoth(kind string, a, b rune) bool {
	return strings.ContainsRune(kind, a) && strings.ContainsRune(kind, b)
}

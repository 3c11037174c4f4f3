package docs

import (
	"cmp"
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// This file checks that the messages that the guides quote exist in the source.
//
// A quote is a code span with two consecutive lowercase words, or a fenced block that starts with a program's name and
// a colon. "make docs-check" compares the output in indented blocks.
//
// A template is a string literal, or a sum of strings, in the programs' source. Its format verbs and its operands that
// are neither literals nor constants are holes. A quote must match consecutive words of one template, ignoring
// punctuation:
//
//  1. A hole matches one word that looks like a value, such as n1, 10s or state.db, but no ordinary word.
//  2. An ellipsis in the quote matches any words and holes.
//  3. After a colon or a Redis error code, the quote may continue with the start of another template, if the first
//     template ends there or has a hole. That is how errors are wrapped.

// notMessages lists the starts of the code spans that look like quotes, but are commands, settings, or the messages of
// other programs and earlier releases.
var notMessages = []string{
	"dc_admin ", "dc_client ", "dc_server ", "dc_test ", "docker ", "go ", "kubectl ", "make ", "perf ", "php ",
	"podman ", "sudo ", "systemctl ", "helm ", "DISTCACHE_", "SIM_", "DC.SET ",
	"appendfsync always", "bind … ssl crt",
	"child pid … exit signal",                        // Apache httpd
	"node.json is not readable as a node's identity", // version 0.1.0
	"ERR no answer from the store",                   // version 0.2.0
}

const (
	hole     = "\x00"
	ellipsis = "…"
)

var (
	twoWords    = regexp.MustCompile(`(?:^| )[a-z']{2,}[:,;]? [a-z]+(?:$|[ :,;'])`)
	fencedQuote = regexp.MustCompile("(?s)^```\ndc_[a-z]+: (.*)```$")
	// renamedMessages matches the table of renamed messages, whose first column quotes an earlier release.
	renamedMessages = regexp.MustCompile(`(?m)^\| up to [\d.]+ \| since .*\n(?:\|.*\n)+`)
	firstColumn     = regexp.MustCompile(`(?m)^\|[^|]*`)

	formatVerb = regexp.MustCompile(`%[-+# 0-9.*\[\]]*[a-zA-Z]`)
	word       = regexp.MustCompile(`…|[\w\x00]+(?:['./:-][\w\x00]+)*`)
	value      = regexp.MustCompile(`[\d./:]`)
	// joint matches the places in a quote at which another template may start.
	joint = regexp.MustCompile(`: |^-[A-Z]+ `)
)

func TestQuotedMessagesExist(t *testing.T) {
	testutil.Large(t)
	var source templates
	for _, file := range filesWithSuffix(t, ".go") {
		if !strings.HasSuffix(file, "_test.go") && !strings.Contains(file, "internal/test/") {
			source = append(source, templatesIn(t, read(t, file))...)
		}
	}
	total := 0
	for _, guide := range guides(t) {
		text := read(t, guide)
		if strings.Contains(text, "<!-- Generated from docs/man/") {
			continue // The code spans of a manual page are mostly the syntax of commands.
		}
		for _, quote := range quotesIn(text) {
			total++
			if !source.produce(quote, false) {
				t.Errorf("%s quotes %q, which is not in the source. Write … for a part that varies. If this is not "+
					"a message of distcache, add it to notMessages.", guide, quote)
			}
		}
	}
	if total < 100 {
		t.Errorf("found only %d quoted messages in the guides", total)
	}
}

func TestQuotesIn(t *testing.T) {
	got := quotesIn("Run `dc_admin flush sessions` with `-raft-log wal` if it logs `the disk\nis slow`.\n\n" +
		"```\ndc_server: it has\nstopped\n```\n\n```go\nvar s = `no quote`\n```\n\n" +
		"| up to 0.2.0 | since 0.3.0 |\n|---|---|\n| `old words` | `new words` |\n")
	if want := []string{"it has stopped", "the disk is slow", "new words"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTemplatesProduce(t *testing.T) {
	source := templatesIn(t, `package p
		// the comment is no message
		const suffix = " is not a voter"
		var (
			errDisk = errors.New("disk failed")
			_ = fmt.Errorf("%w: write timed out after %s, " + "at byte %d", errDisk, d, n)
			_ = "node " + name + suffix
			_ = fmt.Sprintf("%s %s %s", a, b, c)
			_ = codedError("LIMIT", "the script is too large")
		)`)
	for quote, want := range map[string]bool{
		"write timed out after 10s, at byte 7": true,
		"timed out … byte":                     true,
		"disk failed: write timed out":         true,
		"node n1 is not a voter":               true,
		"-LIMIT the script is too large":       true,
		"write has not ended after 10s":        false,
		"write out timed":                      false,
		"node that is not a voter":             false, // a hole matches no ordinary word
		"any three words":                      false,
		"n1 n2 n3":                             false, // holes alone prove nothing
		"disk failed … too large":              false, // an ellipsis stays within a template
		"write timed: the script is too large": false, // the first template does not end at the colon
		"disk failed: is too large":            false, // the second template does not start there
		"-OOM the script is too large":         false,
		"the comment is no message":            false,
	} {
		if got := source.produce(quote, false); got != want {
			t.Errorf("produce(%q) = %t, want %t", quote, got, want)
		}
	}
}

// quotesIn returns the messages that a guide quotes.
func quotesIn(guide string) (quotes []string) {
	oneLine := func(s string) string { return strings.Join(strings.Fields(s), " ") }
	for _, block := range fencedBlock.FindAllString(guide, -1) {
		if match := fencedQuote.FindStringSubmatch(block); match != nil {
			quotes = append(quotes, oneLine(match[1]))
		}
	}
	guide = renamedMessages.ReplaceAllStringFunc(fencedBlock.ReplaceAllString(guide, ""),
		func(table string) string { return firstColumn.ReplaceAllString(table, "") })
	for _, span := range codeSpan.FindAllString(guide, -1) {
		text := oneLine(strings.Trim(span, "`"))
		listed := slices.ContainsFunc(notMessages, func(start string) bool { return strings.HasPrefix(text, start) })
		if twoWords.MatchString(text) && !listed {
			quotes = append(quotes, text)
		}
	}
	return quotes
}

// templates holds the words of each template.
type templates [][]string

// templatesIn returns the templates in the text of a Go file.
func templatesIn(t *testing.T, text string) (all templates) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "", text, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	constants := map[string]string{} // the text of the file's constants that have been declared so far
	for node := range ast.Preorder(file) {
		if decl, ok := node.(*ast.GenDecl); ok && decl.Tok == token.CONST {
			for _, spec := range decl.Specs {
				if spec := spec.(*ast.ValueSpec); len(spec.Values) == 1 {
					constants[spec.Names[0].Name] = templateOf(spec.Values[0], constants)
				}
			}
		}
		if text := templateOf(node, constants); strings.Trim(text, hole) != "" {
			all = append(all, word.FindAllString(text, -1))
		}
	}
	return all
}

// templateOf returns the text of a string literal, a constant or a sum, with holes. Any other node is one hole.
func templateOf(node ast.Node, constants map[string]string) string {
	switch n := node.(type) {
	case *ast.Ident:
		return cmp.Or(constants[n.Name], hole)
	case *ast.BasicLit:
		if text, err := strconv.Unquote(n.Value); err == nil {
			return formatVerb.ReplaceAllString(text, hole)
		}
	case *ast.BinaryExpr:
		if n.Op == token.ADD {
			return templateOf(n.X, constants) + templateOf(n.Y, constants)
		}
	}
	return hole
}

// produce reports whether quote can be a message that the program builds from the templates. If atStart is set, quote
// must begin at the start of a template, or after a hole (a format verb or variable).
func (all templates) produce(quote string, atStart bool) bool {
	if all.contain(quote, atStart, false) {
		return true
	}
	return slices.ContainsFunc(joint.FindAllStringIndex(quote, -1), func(at []int) bool {
		return all.contain(quote[:at[1]], atStart, true) && all.produce(quote[at[1]:], true)
	})
}

// contain reports whether one template has the words of text in a row. If atStart is set, only a hole (a format verb or
// variable) may precede these words in the template. If atEnd is set, only a hole may follow them.
func (all templates) contain(text string, atStart, atEnd bool) bool {
	words := word.FindAllString(strings.TrimPrefix(text, ellipsis), -1)
	if !slices.ContainsFunc(words, func(w string) bool { return w != ellipsis && !value.MatchString(w) }) {
		return false
	}
	for _, template := range all {
		for i := range template {
			if (!atStart || i == 0 || template[i-1] == hole) && startsWith(template[i:], words, atEnd) {
				return true
			}
		}
	}
	return false
}

// startsWith reports whether template starts with words. If atEnd is set, only a hole may come next.
func startsWith(template, words []string, atEnd bool) bool {
	switch {
	case len(words) == 0:
		return !atEnd || len(template) == 0 || template[0] == hole
	case words[0] == ellipsis:
		return startsWith(template, words[1:], atEnd) || len(template) > 0 && startsWith(template[1:], words, atEnd)
	case len(template) == 0:
		return false
	}
	same := template[0] == words[0] || strings.Contains(template[0], hole) && value.MatchString(words[0])
	return same && startsWith(template[1:], words[1:], atEnd)
}

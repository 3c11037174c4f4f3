package reference

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// This file converts the subset of mdoc(7) that the manual pages use to Markdown. Any other macro is an error.
//
// "mandoc -T markdown" is not used, because it turns indented examples into running text and does not link the pages.
// The check for stale pages would also depend on mandoc and its version.

var (
	macroArgument = regexp.MustCompile(`"[^"]*"|\S+`)
	macroName     = regexp.MustCompile(`^[A-Z][a-z]$`)
	punctuation   = regexp.MustCompile(`^[.,:;)]$`)
	unknownEscape = regexp.MustCompile(`\\[^&e]`)

	unescapeRoff   = strings.NewReplacer(`\&`, "", `\e`, `\`)
	escapeMarkdown = strings.NewReplacer(`\`, `\\`, "*", `\*`, "<", `\<`, "[", `\[`, "|", `\|`, "~", `\~`, "`", "\\`")
)

// A converter holds the state of the conversion of one manual page.
type converter struct {
	name string // the page's name, which the macro Nm prints
	out  strings.Builder
	err  error

	separator string // what precedes the next text, such as a blank line or a list item's marker
	depth     int    // the number of open lists
	afterTag  bool   // whether the last text was the tag of a list item
	literal   bool   // whether a literal display is open
	synopsis  bool   // whether the current section is SYNOPSIS
}

// convertMdoc returns the Markdown form of the manual page with the given name and source, without a title.
func convertMdoc(name, source string) (string, error) {
	c := &converter{name: name}
	for i, line := range strings.Split(strings.TrimSpace(source), "\n") {
		switch {
		case unknownEscape.MatchString(line):
			c.unsupported(unknownEscape.FindString(line))
		case strings.HasPrefix(line, "."):
			c.macroLine(macroArgument.FindAllString(line[1:], -1))
		case c.literal:
			c.write(unescapeRoff.Replace(line))
		default:
			c.write(escapeMarkdown.Replace(unescapeRoff.Replace(line)))
		}
		if c.err != nil {
			return "", fmt.Errorf("line %d: %w", i+1, c.err)
		}
	}
	return strings.TrimSpace(c.out.String()) + "\n", nil
}

func (c *converter) unsupported(markup string) {
	c.err = fmt.Errorf("cannot convert %s to Markdown; add it to docs/reference/mdoc_test.go", markup)
}

func indent(depth int) string { return strings.Repeat("  ", max(depth, 0)) }

// write adds a line of Markdown.
func (c *converter) write(text string) {
	c.out.WriteString(c.separator + text)
	c.separator = "\n" + indent(c.depth)
	c.afterTag = false
}

// paragraph makes the next text start a paragraph.
func (c *converter) paragraph() {
	c.separator = "\n\n" + indent(c.depth)
	c.afterTag = false
}

func (c *converter) heading(text string) {
	c.paragraph()
	c.write(text)
	c.paragraph()
}

// macroLine converts a line that consists of a macro and its arguments.
func (c *converter) macroLine(words []string) {
	arguments := strings.Join(words[1:], " ")
	switch words[0] {
	case "Dd", "Dt", "Os":
	case "Sh":
		c.section(arguments)
	case "Ss":
		c.heading("### " + arguments)
	case "Nd":
		c.write("– " + escapeMarkdown.Replace(arguments))
	case "Pp":
		c.paragraph()
	case "Bl":
		if !slices.Contains(words, "-tag") && !slices.Contains(words, "-bullet") {
			c.unsupported("Bl " + arguments)
		}
		c.depth++
		c.paragraph()
	case "El":
		c.depth--
		c.paragraph()
	case "It":
		c.item(words[1:])
	case "Bd":
		c.paragraph()
		c.write("```")
		c.literal = true
	case "Ed":
		c.write("```")
		c.paragraph()
		c.literal = false
	default:
		c.inlineMacro(words)
	}
}

// section starts a section. The synopsis becomes a code block.
func (c *converter) section(title string) {
	if c.synopsis {
		c.write("```")
	}
	c.heading("## " + title)
	c.synopsis = title == "SYNOPSIS"
	if c.synopsis {
		c.write("```")
	}
}

// item starts a list item. Consecutive tags share one item, because the text that follows describes all of them.
func (c *converter) item(tag []string) {
	if !c.afterTag {
		c.separator = "\n\n" + indent(c.depth-1) + "- "
	}
	if len(tag) > 0 {
		c.write("**" + c.markdown(tag) + "**")
		c.separator = "<br>" + c.separator
		c.afterTag = true
	}
}

// inlineMacro converts a macro that continues the current paragraph or synopsis.
func (c *converter) inlineMacro(words []string) {
	switch {
	case !macroName.MatchString(words[0]):
		c.unsupported(words[0])
	case !c.synopsis:
		c.write(c.markdown(words))
	case words[0] == "Nm":
		c.write(c.plain(words))
	default:
		c.separator = " "
		c.write(c.plain(words))
	}
}

// markdown converts inline macros to a link, to emphasized text or to code spans.
func (c *converter) markdown(words []string) string {
	last := len(words) - 1
	if punctuation.MatchString(words[last]) {
		return c.markdown(words[:last]) + words[last]
	}
	text := c.plain(words)
	switch {
	case words[0] == "Xr":
		return fmt.Sprintf("[%s(%s)](%[1]s.md)", words[1], words[2])
	case words[0] == "Pa" && strings.HasSuffix(text, ".md"):
		return fmt.Sprintf("[%s](../%[1]s)", text)
	case words[0] == "Em":
		return "*" + text + "*"
	case slices.Contains(words, ","):
		return "`" + strings.ReplaceAll(text, ", ", "`, `") + "`"
	}
	return "`" + text + "`"
}

// plain returns the text that inline macros print, without fonts.
func (c *converter) plain(words []string) string {
	var text, space, macro, closing string
	add := func(word string) {
		text += space + word
		space = " "
	}
	for i, word := range words {
		switch {
		case word == "Op" || word == "Oo":
			add("[")
			space = ""
			if word == "Op" {
				closing += "]" // Op encloses the rest of the line.
			}
		case word == "Oc":
			text += "]"
		case word == "Ns":
			space, macro = "", ""
		case word == "Nm":
			if i == len(words)-1 {
				add(c.name)
			}
		case slices.Contains([]string{"Ar", "Cm", "Dv", "Em", "Ev", "Fl", "Ic", "Li", "Pa", "Ql", "Xr"}, word):
			macro = word
		case macroName.MatchString(word):
			c.unsupported(word)
		case punctuation.MatchString(word):
			text += word
		case macro == "Fl" && word != "|":
			add("-" + word)
		default:
			add(strings.Trim(word, `"`))
		}
	}
	return unescapeRoff.Replace(text + closing)
}

func TestConvertMdoc(t *testing.T) {
	for source, want := range map[string]string{
		`.Fl h , help , \&? .`:                       "`-h`, `-help`, `-?`.",
		".Cm get Oo Fl db Ar N Oc Op Fl a | Fl b":    "`get [-db N] [-a | -b]`",
		".Fl keep Ns =false":                         "`-keep=false`",
		".Xr distcache 8 ,":                          "[distcache(8)](distcache.md),",
		"shop-* or <name>":                           `shop-\* or \<name>`,
		".Bd -literal\na * \\e\n  b\n.Ed":            "```\na * \\\n  b\n```",
		".Bl -tag\n.It Fl a\n.It Fl b\nIn\n.El\nOut": "- **`-a`**<br>\n  **`-b`**<br>\n  In\n\nOut",
	} {
		got, err := convertMdoc("program", source)
		testutil.OK(t, err)
		if got != want+"\n" {
			t.Errorf("%q: got %q, want %q", source, got, want)
		}
	}
	for _, source := range []string{".Sy bold", ".Fl a Pq b", ".Brq a", ".Bl -column", `a \(em b`} {
		if got, err := convertMdoc("program", source); err == nil {
			t.Errorf("%q: got %q, want an error", source, got)
		}
	}
}

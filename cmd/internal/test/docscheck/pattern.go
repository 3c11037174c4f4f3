package docscheck

import (
	"regexp"
	"strings"
)

// variableParts lists the parts of a command's output that may differ between runs, such as durations. Each entry has
// two regular expressions. The first finds the part in a guide. The second matches the actual output, and is empty if
// the text must be identical. Earlier entries take precedence.
var variableParts = []struct{ shown, like string }{
	{`…`, `.*`},
	{` +`, ` +`},
	{`\b\d{4}-\d\d-\d\dT[0-9:.]+Z\b`, `\d{4}-\d\d-\d\dT[0-9:.]+Z`},
	{`\b\d+(?:\.\d+){2,}(?::\d+)?\b`, ""}, // addresses and versions must match exactly
	{`\b[0-9a-f]{8,}\b`, `([0-9a-f]{8,})`},
	{`\b\d+(?:\.\d+)? (?:bytes|[KMGT]iB)\b`, `\d+(?:\.\d+)? (?:bytes|[KMGT]iB)`},
	{`\b(?:\d+(?:\.\d+)?(?:h|m|s|ms|µs))+\b`, `(?:\d+(?:\.\d+)?(?:h|m|s|ms|µs))+`},
	{`\b\d+(?:\.\d+)?\b`, `\d+(?:\.\d+)?`},
	{`\b(?:leader|follower)\b`, `(?:leader|follower)`},
}

// varying matches any entry of variableParts, with one capture group per entry.
var varying = func() *regexp.Regexp {
	var all []string
	for _, k := range variableParts {
		all = append(all, "("+k.shown+")")
	}
	return regexp.MustCompile(strings.Join(all, "|"))
}()

// pattern converts a line of output from a guide into a regular expression for the actual output. It also returns the
// hexadecimal IDs in the line; the expression has one capture group per ID. The following may differ:
//
//   - numbers, durations, sizes and IDs, except for 0, addresses, versions, and digits within a name such as n1
//   - the number of consecutive spaces
//   - the words "leader" and "follower"
//
// An ellipsis matches any text.
func pattern(line string) (p string, ids []string) {
	at := 0
	for _, found := range varying.FindAllStringSubmatchIndex(line, -1) {
		shown := line[found[0]:found[1]]
		p += regexp.QuoteMeta(line[at:found[0]])
		at = found[1]
		for i, k := range variableParts {
			switch {
			case found[2+2*i] < 0:
			case k.like == "" || shown == "0": // a 0 in the guide matches only 0, not any number
				p += regexp.QuoteMeta(shown)
			default:
				p += k.like
				if strings.HasPrefix(k.like, "([") {
					ids = append(ids, shown)
				}
			}
		}
	}
	return p + regexp.QuoteMeta(line[at:]), ids
}

// matchOutput reports whether a command's actual output matches the lines shown in a guide. A shown line that is only
// "…" matches any number of lines. Generated IDs differ from run to run, so the returned map gives the actual ID for
// each ID in the guide.
func matchOutput(shown []string, printed string) (ids map[string]string, ok bool) {
	all, known := `^`, []string{}
	for _, line := range shown {
		if strings.TrimSpace(line) == "…" {
			all += `(?:.*\n)*`
			continue
		}
		p, in := pattern(line)
		all += p + ` *\n`
		known = append(known, in...)
	}
	found := regexp.MustCompile(all + `$`).FindStringSubmatch(strings.TrimRight(printed, "\n") + "\n")
	if len(shown) == 0 {
		return nil, printed == ""
	}
	if found == nil {
		return nil, false
	}
	ids = map[string]string{}
	for i, id := range known {
		ids[id] = found[1+i]
	}
	return ids, true
}

// logContains reports whether log has a line that matches the given line from a guide, ignoring the leading timestamp.
func logContains(line, log string) bool {
	p, _ := pattern(line)
	return regexp.MustCompile(`(?m)^(?:time=\S+ )?` + p + `$`).MatchString(log)
}

package docscheck

import (
	"regexp"
	"strings"
)

// kinds is what may be different each time, and what agrees with it then. Of two that begin at the same place the first
// counts.
var variableParts = []struct{ shown, like string }{
	{`…`, `.*`},
	{` +`, ` +`},
	{`\b\d{4}-\d\d-\d\dT[0-9:.]+Z\b`, `\d{4}-\d\d-\d\dT[0-9:.]+Z`},
	{`\b\d+(?:\.\d+){2,}(?::\d+)?\b`, ""}, // addresses and versions stay as they are
	{`\b[0-9a-f]{8,}\b`, `([0-9a-f]{8,})`},
	{`\b\d+(?:\.\d+)? (?:bytes|[KMGT]iB)\b`, `\d+(?:\.\d+)? (?:bytes|[KMGT]iB)`},
	{`\b(?:\d+(?:\.\d+)?(?:h|m|s|ms|µs))+\b`, `(?:\d+(?:\.\d+)?(?:h|m|s|ms|µs))+`},
	{`\b\d+(?:\.\d+)?\b`, `\d+(?:\.\d+)?`},
	{`\b(?:leader|follower)\b`, `(?:leader|follower)`},
}

// varying has a group for each kind.
var varying = func() *regexp.Regexp {
	var all []string
	for _, k := range variableParts {
		all = append(all, "("+k.shown+")")
	}
	return regexp.MustCompile(strings.Join(all, "|"))
}()

// pattern is what agrees with a line that a guide shows, and the ids in the line, for each of which it has a group.
// These may differ:
//
//   - numbers, durations, sizes and ids; but not 0, addresses, versions, and what is part of a name, such as n1
//   - the width of gaps
//   - who is leader and who is follower
//
// An ellipsis stands for anything.
func pattern(line string) (p string, ids []string) {
	at := 0
	for _, found := range varying.FindAllStringSubmatchIndex(line, -1) {
		shown := line[found[0]:found[1]]
		p += regexp.QuoteMeta(line[at:found[0]])
		at = found[1]
		for i, k := range variableParts {
			switch {
			case found[2+2*i] < 0:
			case k.like == "" || shown == "0": // none is none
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

// agree compares all that a command printed with what a guide shows, where an ellipsis alone stands for any lines. It
// returns the ids that were printed, by those which the guide has in their place.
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

// logs tells whether a line that a guide shows is in a log, whose lines begin with the time.
func logContains(line, log string) bool {
	p, _ := pattern(line)
	return regexp.MustCompile(`(?m)^(?:time=\S+ )?` + p + `$`).MatchString(log)
}

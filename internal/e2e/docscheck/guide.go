// Package docscheck runs the commands of the guides, README.md and those in docs, and compares what they print with
// what the guides show: "make docs-check". The guides themselves say what is run. There is no other list of it.
//
// In a guide, what is indented by four spaces is one of these:
//
//   - A session: lines that begin with "$ " are commands, and the lines below each are all that it prints. [pattern]
//     says what may differ.
//   - What a daemon logs, if it begins with "level=" or with a program's name and a colon. Each line must come to be
//     in the log of one daemon that was started before.
//   - Anything else is an example, and not run, unless the comment <!-- $ --> stands before it. Then each line is a
//     command, and what it prints is not compared.
//
// A command must end with status 0, or with what the sentence before it says: "ends with status 3:". A daemon runs on
// in the background. A command that only looks at something is repeated until it prints what the guide shows.
//
// What the text tells a reader to do without giving the command stands in a comment, which nobody sees who reads the
// page:
//
//	<!-- $ rm -r d3 -->
//
// Such a command may also be "stop", "crash" or "again", with words from the command lines of daemons, such as their
// directories: these are stopped, killed, or started by the same command again.
package docscheck

import (
	"regexp"
	"strconv"
	"strings"
)

// A step is a command of a guide, or what a daemon is said to log.
type step struct {
	line    int      // where it begins, from 1
	command string   // empty: a daemon has logged the output
	output  []string // what the guide shows
	shown   bool     // whether the guide shows what the command prints
	status  int      // what it ends with
}

const (
	indent = "    "
	prompt = "$ "
)

var (
	logged = regexp.MustCompile(`^(level=|dc_\w+: )`)
	// ends finds the status in the sentence that leads to what is indented below it.
	statusSentence = regexp.MustCompile(`^.*\bstatus (\d+)\b[^.]*:$`)
)

// parse finds the steps of a guide.
func parse(guide string) []step {
	p := parser{lines: strings.Split(guide, "\n")}
	for p.at < len(p.lines) {
		line := p.lines[p.at]
		switch {
		case strings.HasPrefix(line, "```"):
			p.take(func(line string) bool { return !strings.HasPrefix(line, "```") })
			p.at++
		case strings.HasPrefix(line, "<!--"):
			p.comment()
		case strings.HasPrefix(line, indent) && p.text == "":
			p.block()
		case line == "":
			if p.text != "" {
				p.before, p.text = p.text, ""
			}
			p.at++
		default:
			p.text = strings.TrimSpace(p.text + " " + strings.TrimSpace(line))
			p.at++
		}
	}
	return p.steps
}

type parser struct {
	lines    []string
	at       int    // the line that is next
	text     string // the paragraph that is being read
	before   string // the paragraph before what is next
	commands bool   // what is indented next are commands without prompts
	steps    []step
}

// take returns the present line, and those after it as long as they are wanted.
func (p *parser) take(wanted func(line string) bool) []string {
	from := p.at
	for p.at++; p.at < len(p.lines) && wanted(p.lines[p.at]); p.at++ {
	}
	return p.lines[from:p.at]
}

// comment reads a comment, and the commands in it.
func (p *parser) comment() {
	first := p.at
	for !strings.Contains(p.lines[p.at], "-->") && p.at < len(p.lines)-1 {
		p.at++
	}
	p.at++
	for i, line := range p.lines[first:p.at] {
		line = strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(strings.TrimPrefix(line, "<!--")), "-->"))
		if line+" " == prompt {
			p.commands = true
		} else if command, ok := strings.CutPrefix(line, prompt); ok {
			p.steps = append(p.steps, step{line: first + i + 1, command: command})
		}
	}
}

// block reads what is indented.
func (p *parser) block() {
	first := p.at
	block := p.take(func(line string) bool { return line == "" || strings.HasPrefix(line, indent) })
	for i := range block {
		block[i] = strings.TrimRight(strings.TrimPrefix(block[i], indent), " ")
	}
	status := 0
	if found := statusSentence.FindStringSubmatch(p.before); found != nil {
		status, _ = strconv.Atoi(found[1])
	}
	commands := p.commands
	p.commands, p.before = false, ""

	known := len(p.steps)
	switch {
	case commands:
		for i := 0; i < len(block); i++ {
			if block[i] != "" {
				s := step{line: first + i + 1}
				s.command, i = command(block, i)
				p.steps = append(p.steps, s)
			}
		}
	case logged.MatchString(block[0]):
		p.steps = append(p.steps, step{line: first + 1, output: trim(block)})
	default:
		for i := 0; i < len(block); i++ {
			if strings.HasPrefix(block[i], prompt) {
				s := step{line: first + i + 1, shown: true}
				s.command, i = command(block, i)
				s.command = strings.TrimPrefix(s.command, prompt)
				p.steps = append(p.steps, s)
			} else if len(p.steps) > known {
				s := &p.steps[len(p.steps)-1]
				s.output = append(s.output, block[i])
			}
		}
		for i := range p.steps[known:] {
			p.steps[known+i].output = trim(p.steps[known+i].output)
		}
	}
	if len(p.steps) > known {
		p.steps[len(p.steps)-1].status = status
	}
}

// command returns the command that begins at a line, and its last line.
func command(block []string, at int) (string, int) {
	first := at
	for strings.HasSuffix(block[at], `\`) && at < len(block)-1 {
		at++
	}
	return strings.Join(block[first:at+1], "\n"), at
}

// trim leaves out empty lines at the end.
func trim(lines []string) []string {
	for len(lines) > 0 && lines[len(lines)-1] == "" {
		lines = lines[:len(lines)-1]
	}
	return lines
}

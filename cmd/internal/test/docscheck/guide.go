// Package docscheck runs the commands in README.md and the pages under docs, and compares their output with the output
// that the guides show. Run it with "make docs-check". The guides are the only list of commands.
//
// A block that is indented by four spaces is one of the following:
//
//   - A shell transcript. Lines that start with "$ " are commands, and the lines below each command are its complete
//     output. [pattern] defines what may differ.
//   - Daemon log output, if the block starts with "level=" or with a program name and a colon. All its lines must
//     eventually appear in the log of one daemon that was started earlier.
//   - An example, which is not run. If the comment <!-- $ --> precedes the block, each line is run as a command, and
//     its output is ignored.
//
// A command must exit with status 0, unless the preceding sentence names another status and ends with a colon, as in
// "exits with status 3:". Daemons keep running in the background. A read-only command is retried until its output
// matches.
//
// If the text tells the reader to do something without showing the command, put the command in an HTML comment:
//
//	<!-- $ rm -r d3 -->
//
// Readers do not see comments. So a comment may only do what the visible text asks for or assumes, wait, verify a
// result, or clean up.
//
// A hidden command may also be "stop", "crash" or "again", followed by words that identify daemons by their command
// lines, such as their data directories. These commands stop, kill or restart the daemons. The scripts in
// testdata/bin are available as commands too, and $LOG names the output of the latest daemon.
//
// A comment can also have these lines:
//
//   - "file PATH" writes the next indented block to the file PATH.
//   - "needs PROGRAM…" ends the guide as skipped if a program is missing, and as failed in CI. The word "root" stands
//     for the privilege to run programs as other users.
package docscheck

import (
	"regexp"
	"strconv"
	"strings"
)

// A step is one thing to check in a guide: a command to run, lines that a daemon must log, or a prerequisite.
type step struct {
	line    int      // the line of the guide where the step starts, counting from 1
	command string   // command is the command to run. It is empty in the other kinds of step.
	needs   []string // the programs that the rest of the guide needs
	output  []string // the output that the guide shows
	shown   bool     // whether the guide shows the command's output
	status  int      // the expected exit status
}

const (
	indent = "    "
	prompt = "$ "
)

var (
	logged = regexp.MustCompile(`^(level=|dc_\w+: )`)
	// statusSentence extracts the expected exit status from the sentence that introduces an indented block.
	statusSentence = regexp.MustCompile(`^.*\bstatus (\d+)\b[^.]*:$`)
)

// parse extracts the steps from the Markdown text of a guide.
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
	at       int    // index of the next line to read
	text     string // the paragraph being read
	before   string // the previous paragraph
	commands bool   // whether the next indented block holds commands without prompts
	file     string // the file to which the next indented block is written, or ""
	steps    []step
}

// take consumes and returns the current line, plus all immediately following lines that satisfy the predicate.
func (p *parser) take(wanted func(line string) bool) []string {
	from := p.at
	for p.at++; p.at < len(p.lines) && wanted(p.lines[p.at]); p.at++ {
	}
	return p.lines[from:p.at]
}

// comment parses the HTML comment at the current line of the guide. Each shell command in the comment becomes a step to
// run.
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
		} else if programs, ok := strings.CutPrefix(line, "needs "); ok {
			p.steps = append(p.steps, step{line: first + i + 1, needs: strings.Fields(programs)})
		} else if file, ok := strings.CutPrefix(line, "file "); ok {
			p.file = file
		}
	}
}

// block consumes an indented block and adds its steps.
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
	commands, file := p.commands, p.file
	p.commands = false
	p.file = ""
	p.before = ""

	known := len(p.steps)
	switch {
	case file != "":
		write := "cat >" + file + " <<'END'\n" + strings.Join(trim(block), "\n") + "\nEND"
		p.steps = append(p.steps, step{line: first + 1, command: write})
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

// command returns the command that starts at block[at], including backslash continuation lines, and the index of its
// last line.
func command(block []string, at int) (string, int) {
	first := at
	for strings.HasSuffix(block[at], `\`) && at < len(block)-1 {
		at++
	}
	return strings.Join(block[first:at+1], "\n"), at
}

// trim removes trailing empty lines.
func trim(lines []string) []string {
	for len(lines) > 0 && lines[len(lines)-1] == "" {
		lines = lines[:len(lines)-1]
	}
	return lines
}

package config

import (
	"fmt"
	"io"
	"slices"
	"strings"
)

// completeFlag is what a shell calls a tool with to learn what a word could be: the words before it and its beginning
// follow. It is no flag for people.
const completeFlag = "-complete"

// An Offer is what a tool with commands knows of its command line beyond the flags.
type Completer struct {
	// Operands are what could follow these operands.
	Operands func(before []string) []string
	// Refuses tells whether a flag does not go with these operands.
	Refuses func(operands []string, flag string) bool
}

// Kinds of values that the shell knows: it completes them itself.
var shellCompletions = map[string]string{"DIR": ":dirs", "FILE": ":files", "PATH": ":files", "USER": ":users",
	"GROUP": ":groups"}

// complete prints what the last of words could be, each on a line with a tab and what it is for; or the kind of value
// that the shell is to complete.
func (s *Set) complete(w io.Writer, words []string) {
	if len(words) == 0 {
		words = []string{""}
	}
	last := words[len(words)-1]
	offer := func(word, about string) {
		if strings.HasPrefix(word, last) {
			fmt.Fprintf(w, "%s\t%s\n", word, about)
		}
	}
	operands, open := s.scanWords(words[:len(words)-1])
	switch {
	case open != nil && shellCompletions[open.arg] != "":
		fmt.Fprintln(w, shellCompletions[open.arg])
	case open != nil && strings.Contains(open.arg, "|"):
		for _, word := range strings.Split(open.arg, "|") {
			offer(word, "")
		}
	case open != nil:
	case strings.HasPrefix(last, "-"):
		for _, g := range s.groups {
			for _, f := range g.flags {
				if s.Completer.Refuses == nil || !s.Completer.Refuses(operands, f.name) {
					about, _, _ := strings.Cut(f.usage, ";")
					offer("-"+f.name, about)
				}
			}
		}
		offer("-version", "print the version")
		offer("-help", "print the flags")
	case s.Completer.Operands != nil:
		for _, word := range s.Completer.Operands(operands) {
			offer(word, "")
		}
	}
}

// before reads the words before the one to be completed: the operands among them, and the flag whose value comes next,
// if any.
func (s *Set) scanWords(words []string) (operands []string, open *value) {
	for _, word := range words {
		name, isFlag := strings.CutPrefix(word, "-")
		f := s.flags[strings.TrimPrefix(name, "-")]
		switch {
		case open != nil:
			open = nil
		case !isFlag:
			operands = append(operands, word)
		case f != nil && !f.isBool:
			open = f
		}
	}
	return operands, open
}

// Shells are those that Completion knows.
func Shells() []string { return []string{"bash", "zsh"} }

// Completion prints what has a shell complete the command lines of tools. The shell asks each tool itself, so the
// answer is always that of the version which is installed.
func Completion(w io.Writer, shell string, tools []string) error {
	text := bashScript
	if i := slices.Index(Shells(), shell); i < 0 {
		return Usagef("there are completions for %s, not for %q", strings.Join(Shells(), " and "), shell)
	} else if i == 1 {
		text = zshScript
	}
	_, err := io.WriteString(w, strings.ReplaceAll(text, "TOOLS", strings.Join(tools, " ")))
	return err
}

// bash splits words at colons too, which addresses have: the line is split at blanks instead.
const bashScript = `# For bash. Each tool is asked what the word could be.
_distcache() {
	local line=${COMP_LINE:0:COMP_POINT} offer words
	read -ra words <<<"$line"
	[[ $line == *[[:blank:]] ]] && words+=("")
	COMPREPLY=()
	while IFS= read -r offer; do
		case $offer in
		:files) compopt -o filenames; mapfile -t COMPREPLY < <(compgen -f -- "$2") ;;
		:dirs) compopt -o filenames; mapfile -t COMPREPLY < <(compgen -d -- "$2") ;;
		:users) mapfile -t COMPREPLY < <(compgen -u -- "$2") ;;
		:groups) mapfile -t COMPREPLY < <(compgen -g -- "$2") ;;
		*) COMPREPLY+=("${offer%%$'\t'*}") ;;
		esac
	done < <("$1" -complete "${words[@]:1}" 2>/dev/null)
}
complete -o default -F _distcache TOOLS
`

const zshScript = `#compdef TOOLS
# For zsh. Each tool is asked what the word could be.
_distcache() {
	local offer
	local -a offers
	while IFS= read -r offer; do
		case $offer in
		:files) _files; return ;;
		:dirs) _files -/; return ;;
		:users) _users; return ;;
		:groups) _groups; return ;;
		*) offers+=("${offer%%$'\t'*}:${offer#*$'\t'}") ;;
		esac
	done < <("${(Q)words[1]}" -complete "${(@Q)words[2,CURRENT]}" 2>/dev/null)
	if (( $#offers )); then
		_describe -V distcache offers
	else
		_default
	fi
}
if [[ ${funcstack[1]} == _distcache ]]; then
	_distcache "$@"
else
	compdef _distcache TOOLS
fi
`

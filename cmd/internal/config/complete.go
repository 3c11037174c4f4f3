package config

import (
	"fmt"
	"io"
	"slices"
	"strings"
)

// completeFlag is the hidden flag with which a shell completion script asks a tool for candidates. The script passes
// the words typed so far after the flag. The last word is the prefix to complete.
const completeFlag = "-complete"

// shellCompletions maps an argument placeholder, such as DIR, to a marker, such as ":dirs". The marker tells the shell
// to complete the value itself.
var shellCompletions = map[string]string{"DIR": ":dirs", "FILE": ":files", "PATH": ":files", "USER": ":users",
	"GROUP": ":groups"}

// complete prints the completion candidates for the last element of words, one per line, each followed by a tab and a
// description. If the shell can complete the value itself, such as a file name, it prints only a marker like ":files".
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
	flags, operands := s.splitArgs(words[:len(words)-1])
	hasCommand := s.selectCommand(operands)
	var open *value // open is the flag whose value is being completed, if any.
	if n := len(flags); n > 0 && !flags[n-1].hasValue {
		open = s.flags[flags[n-1].name]
	}
	switch {
	case open != nil && shellCompletions[open.arg] != "":
		fmt.Fprintln(w, shellCompletions[open.arg])
	case open != nil && strings.Contains(open.arg, "|"):
		for word := range strings.SplitSeq(open.arg, "|") {
			offer(word, "")
		}
	case open != nil:
	case strings.HasPrefix(last, "-"):
		for _, f := range s.flagsToOffer(operands, hasCommand) {
			about, _, _ := strings.Cut(f.usage, ";")
			if f.isAction && !hasCommand && s.hasCommands() {
				about = "for " + s.commandsWith(f.name)
			}
			offer("-"+f.name, about)
		}
		offer("-version", "print the version")
		offer("-help", "print this help")
	case s.CompleteOperand != nil:
		for _, word := range s.CompleteOperand(operands) {
			offer(word, "")
		}
	}
}

// flagsToOffer returns the flags that may apply after the given operands, each name once. hasCommand says whether the
// operands begin with a command.
func (s *Set) flagsToOffer(operands []string, hasCommand bool) (flags []*value) {
	for _, g := range s.groups {
		subcommandMayFollow := len(operands) == 1 && g.belongsTo(operands)
		if hasCommand && !subcommandMayFollow && !g.appliesTo(operands) {
			continue
		}
		for _, f := range g.flags {
			isIgnored := hasCommand && s.ignores(operands[0], f.name)
			if s.flags[f.name] == f && !isIgnored {
				flags = append(flags, f)
			}
		}
	}
	return flags
}

// Shells returns the names of the shells that [Completion] supports.
func Shells() []string { return []string{"bash", "zsh"} }

// Completion prints a shell completion script for the named tools. The script runs the tool to get the candidates, so
// they always match the installed version.
func Completion(w io.Writer, shell string, tools []string) error {
	text := bashScript
	if i := slices.Index(Shells(), shell); i < 0 {
		return Usagef("completion is available for %s, not for %q", strings.Join(Shells(), " and "), shell)
	} else if i == 1 {
		text = zshScript
	}
	_, err := io.WriteString(w, strings.ReplaceAll(text, "TOOLS", strings.Join(tools, " ")))
	return err
}

// bashScript is the completion script for bash. It splits the command line at white space itself, because bash also
// splits words at colons, which would break up addresses.
const bashScript = `# For bash. The tool itself supplies the candidates.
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
# For zsh. The tool itself supplies the candidates.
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

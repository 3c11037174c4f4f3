package config_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// completionCases lists partial command lines and the expected completions of their last word.
var completionCases = []struct{ line, want string }{
	{"dc_admin me", "members"},
	{"dc_admin -connect UNIX:/run/a.sock completion ", "bash zsh"},
	{"dc_admin help tr", "transfer"},
	{"dc_admin check -r", "-ready"}, // flags of other subcommands are not offered
	{"dc_server -listen IP:127.0.0.1:9001 -log-f", "-log-file -log-format"},
	{"dc_server -reads l", "linearizable leader local"},
	{"dc_server -daemon -raft-log ", "bolt wal"},
	{"dc_client -certs SPACE", "SPACED OUT"}, // a directory with a space in its name
	{"dc_snoop -format j", "json"},
	{"dc_test -user", ""},
}

// buildTools builds all the tools. It returns a temporary directory and an environment that has the tools on PATH.
func buildTools(t *testing.T) (dir string, env []string) {
	t.Helper()
	testutil.Large(t)
	dir = t.TempDir()
	bin, err := testutil.Programs(dir, "dc_admin", "dc_client", "dc_server", "dc_snoop", "dc_test")
	testutil.OK(t, err)
	testutil.OK(t, os.Mkdir(filepath.Join(dir, "SPACED OUT"), 0o700))
	return dir, append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "HOME="+dir, "TERM=dumb")
}

func TestCompletion(t *testing.T) {
	testutil.Large(t)
	dir, env := buildTools(t)
	t.Run("bash", func(t *testing.T) { testBashCompletion(t, dir, env) })
	t.Run("zsh", func(t *testing.T) { testZshCompletion(t, dir, env) })
}

// testBashCompletion checks completionCases by calling the completion function with the variables that bash would set.
func testBashCompletion(t *testing.T, dir string, env []string) {
	testutil.Needs(t, "bash")
	if exec.Command("bash", "-c", "((BASH_VERSINFO[0] >= 4))").Run() != nil {
		testutil.Missing(t, "the completion script needs bash 4 or later; macOS comes with 3.2")
	}
	for _, try := range completionCases {
		words := strings.Split(try.line, " ")
		cmd := exec.Command("bash", "--norc", "-c", `source <(dc_admin completion bash)
			[[ $(complete -p "$2") == *"-F _distcache $2" ]] || echo "there is no completion for $2"
			compopt() { :; } # works only while bash itself completes
			COMP_LINE=$1 COMP_POINT=${#1} COMP_WORDS=("${@:2}") COMP_CWORD=$(($# - 2))
			_distcache "$2" "${@: -1}" "${@: -2:1}"
			printf '%s\n' "${COMPREPLY[@]}"`, "bash", try.line)
		cmd.Args = append(cmd.Args, words...)
		cmd.Dir, cmd.Env = dir, env
		out, err := cmd.CombinedOutput()
		got := strings.ReplaceAll(strings.TrimSpace(string(out)), "\n", " ")
		if got != try.want || err != nil {
			t.Errorf("%q: got %q, %v, want %q", try.line, got, err, try.want)
		}
	}
}

// testZshCompletion checks completionCases by typing each line and a tab into an interactive zsh on a pseudo-terminal,
// and reading back the completed line.
func testZshCompletion(t *testing.T, dir string, env []string) {
	testutil.Needs(t, "zsh")
	for _, try := range completionCases {
		if try.want == "" || strings.Contains(try.want, " ") {
			// Skip cases without exactly one candidate, because zsh completes the line only for a unique match.
			continue
		}
		cmd := exec.Command("zsh", "-f", "-c", `zmodload zsh/zpty
			zpty shell zsh -f -i
			zpty -w shell 'PS1=; autoload -Uz compinit; compinit -u -D'
			zpty -w shell 'source <(dc_admin completion zsh); print -r RE""ADY'
			zpty -r -m shell ignored '*READY*'
			zpty -w -n shell "$1"$'\t\C-aprint -r GOT: \n'
			zpty -r -m shell line '*GOT: dc_*'
			zpty -r -m shell more $'*\n*'
			print -r -- "$line$more"`, "zsh", try.line)
		cmd.Dir, cmd.Env = dir, env
		out, err := cmd.CombinedOutput()
		want := try.line[:strings.LastIndex(try.line, " ")+1] + try.want
		if lines := strings.Split(string(out), "\n"); err != nil || !slices.ContainsFunc(lines, func(line string) bool {
			return strings.Contains(line, "GOT: "+want)
		}) {
			t.Errorf("%q: want %q, got %v\n%q", try.line, want, err, out)
		}
	}
}

// Package config reads the settings of the command-line tools from flags, environment variables and a configuration
// file, in that order of precedence. All tools behave the same way: -h, -help and -? print the help and succeed. An
// invalid setting produces a one-sentence error that names the flag and the values it accepts, and exit status 2.
//
// A tool creates a [Set], adds flags whose variables already hold the defaults, calls [Set.Parse], and passes any error
// to [Exit]:
//
//	opts := options{timeout: 2 * time.Second}
//	set := config.New("dc_server", "usage: dc_server -listen ADDR [flags]")
//	set.Group("Clients")
//	set.Duration(&opts.timeout, "timeout", "maximum duration of a request")
//	operands, err := set.Parse(os.Args[1:], os.Stdout)
//
// The -timeout flag of dc_server can also be set with the environment variable DC_SERVER_TIMEOUT, or with the line
// "timeout 2s" in the file. In both places a list flag takes several values, separated by commas or white space; a file
// may also repeat the line. Package textfile parses the quotes and comments in these values.
package config

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
)

// ErrDone is returned by [Set.Parse] after it has printed the help or the version, when the tool should exit. [Exit]
// treats it as success.
var ErrDone = errors.New("done")

// A UsageError reports an invalid command line or setting. [Exit] maps it to exit status 2.
type UsageError struct{ Err error }

func (e *UsageError) Error() string { return e.Err.Error() }
func (e *UsageError) Unwrap() error { return e.Err }

// Usagef returns a [UsageError] with a message formatted as by [fmt.Errorf].
func Usagef(format string, args ...any) error { return &UsageError{fmt.Errorf(format, args...)} }

// A HintError is an error with advice for the user. [Exit] prints Hint on the lines after the error.
type HintError struct {
	Err  error
	Hint string
}

func (e *HintError) Error() string { return e.Err.Error() }
func (e *HintError) Unwrap() error { return e.Err }

// Hint wraps err in a [HintError] whose advice is formatted as by [fmt.Sprintf].
func Hint(err error, format string, args ...any) error {
	return &HintError{err, fmt.Sprintf(format, args...)}
}

// A StatusError is an error that carries a specific exit status other than 0, 1 and 2.
type StatusError struct {
	Err    error
	Status int
}

func (e *StatusError) Error() string { return e.Err.Error() }
func (e *StatusError) Unwrap() error { return e.Err }

// ErrInterrupted is returned by a tool that was stopped by a signal, after it has printed its partial results.
var ErrInterrupted = errors.New("interrupted")

// ErrAlreadyReported signals a failure whose message has already been printed. [Exit] prints nothing and returns 1.
var ErrAlreadyReported = errors.New("error already reported")

// Main is the entry point of the tools that are not daemons. It calls run with a context that is canceled on SIGINT,
// SIGTERM or SIGHUP, passes the error to [Exit], and returns the exit status. After the first signal, SIGINT or SIGTERM
// kills the process immediately. Under nohup, SIGHUP stays ignored.
func Main(program string, run func(ctx context.Context, args []string, stdout, stderr io.Writer) error) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) {
		// Catch SIGHUP until run has cleaned up. When a terminal closes, both the shell and the kernel send the signal.
		var stopHangups context.CancelFunc
		ctx, stopHangups = signal.NotifyContext(ctx, syscall.SIGHUP)
		defer stopHangups()
	}
	// After the first signal, restore the default handling of SIGINT and SIGTERM.
	context.AfterFunc(ctx, stop)
	return Exit(program, run(ctx, os.Args[1:], os.Stdout, os.Stderr), os.Stderr)
}

// Exit prints err to stderr and returns the exit status: 0 for nil and [ErrDone], 2 for a [UsageError], the Status
// field for a [StatusError], 130 for [ErrInterrupted] (as a shell does after Ctrl-C), and 1 for any other error.
func Exit(program string, err error, stderr io.Writer) int {
	if err == nil || errors.Is(err, ErrDone) {
		return 0
	}
	if errors.Is(err, ErrAlreadyReported) {
		return 1
	}
	fmt.Fprintf(stderr, "%s: %v\n", program, err)
	if hint, ok := errors.AsType[*HintError](err); ok {
		fmt.Fprintln(stderr, hint.Hint)
	}
	if _, ok := errors.AsType[*UsageError](err); ok {
		fmt.Fprintf(stderr, "Run \"%s -h\" for usage.\n", program)
		return 2
	}
	var status *StatusError
	switch {
	case errors.As(err, &status):
		return status.Status
	case errors.Is(err, ErrInterrupted):
		return 130
	}
	return 1
}

// A Set holds the flags of one tool. The methods that add a flag use the variable's current value as the default. A
// flag's usage text should start in lower case and have no final period.
type Set struct {
	// Help prints the help text. operands are the non-flag arguments given with -h. The default calls [Set.Usage].
	Help func(w io.Writer, operands []string)
	// CompleteOperand returns the shell's candidates for the next operand, given the operands already typed. Only
	// tools that take operands need to set it.
	CompleteOperand func(before []string) []string

	program  string
	intro    string
	groups   []*group
	flags    map[string]*value
	removed  map[string]string // the advice for each flag that no longer exists
	file     string
	template bool // -settings was given: print a configuration template and exit
	// source is the input that is being parsed: the command line, the environment or the configuration file.
	source source
}

// A source identifies where a setting came from: the command line, the environment or the configuration file. The zero
// value means that the flag is not set. The other values are in order of decreasing precedence.
type source int

const (
	nowhere source = iota
	commandLine
	environment
	file
)

// A group is one section of the help text.
type group struct {
	title   string
	flags   []*value
	command string // command is the command that owns the flags, or "" if they are global.
	scope   Scope
	ignored []string // ignored names the global flags that have no effect on the command.
}

// New returns an empty Set for the named program. [Set.Usage] prints intro above the flags.
func New(program, intro string) *Set {
	s := &Set{program: program, intro: intro, flags: make(map[string]*value)}
	s.Help = func(w io.Writer, _ []string) { s.Usage(w) }
	return s
}

// Group starts a new section of the help text. Flags added afterwards are listed under title.
func (s *Set) Group(title string) { s.groups = append(s.groups, &group{title: title}) }

// lastGroup returns the group to which new flags are added.
func (s *Set) lastGroup() *group { return s.groups[len(s.groups)-1] }

// File adds the flags -config, which names a configuration file, and -settings, which prints a template for that file.
func (s *Set) File() {
	s.String(&s.file, "config", "FILE", "the path of a file", "read settings from this file; each line has a flag "+
		`name without the dash, then a space or "=", then the value, quoted if necessary; "#" starts a comment`)
	s.Action(&s.template, "settings", "print a template for -config, with every setting commented out at its default")
}

// Given reports whether the named flag was set on the command line, in the environment or in the configuration file.
// A line of the file that restates the default does not count. Call Given after Parse.
func (s *Set) Given(name string) bool {
	f := s.flags[name]
	return f != nil && f.from != nowhere && !f.restatesDefault
}

// Stated is like [Set.Given], but also counts a line of the configuration file that restates the default.
func (s *Set) Stated(name string) bool {
	f := s.flags[name]
	return f != nil && f.from != nowhere
}

// OnCommandLine reports whether the named flag was set on the command line. Call it after Parse.
//
// A tool with subcommands uses it to reject flags that belong to another subcommand. Such flags are a mistake on the
// command line, but harmless in the environment or a file.
func (s *Set) OnCommandLine(name string) bool {
	return s.flags[name] != nil && s.flags[name].from == commandLine
}

// Parse sets the flags from args, the environment and the configuration file, and returns the operands (the non-flag
// arguments). Flags and operands may be mixed; everything after "--" is an operand. It returns a [UsageError] for an
// invalid setting, and [ErrDone] after printing the help or the version to stdout.
func (s *Set) Parse(args []string, stdout io.Writer) (operands []string, err error) {
	if len(args) > 0 && args[0] == completeFlag {
		return nil, printAndFinish(stdout, func(w io.Writer) { s.complete(w, args[1:]) })
	}
	operands, infoFlag, err := s.parseArgs(args)
	switch {
	case infoFlag == "version":
		return operands, printAndFinish(stdout, func(w io.Writer) { fmt.Fprintln(w, s.program, Version()) })
	case infoFlag != "":
		return operands, s.PrintHelp(stdout, operands)
	case err == nil && s.template:
		return operands, printAndFinish(stdout, s.Template)
	case err == nil:
		err = s.parseEnv()
	}
	if err == nil && s.file != "" {
		err = s.readFile()
	}
	if err != nil {
		return nil, &UsageError{err}
	}
	return operands, nil
}

// PrintHelp writes to w the help that -h would print for the given operands. It returns [ErrDone], or the write error.
func (s *Set) PrintHelp(w io.Writer, operands []string) error {
	return printAndFinish(w, func(w io.Writer) { s.Help(w, operands) })
}

// printAndFinish writes the output of print to w. It returns ErrDone, or the write error.
func printAndFinish(w io.Writer, print func(io.Writer)) error {
	var b bytes.Buffer
	print(&b)
	if _, err := w.Write(b.Bytes()); err != nil {
		return err
	}
	return ErrDone
}

// ConfigFile returns the value of -config, or "" if the flag is not set. Call it after Parse.
func (s *Set) ConfigFile() string { return s.file }

// UnknownVariables returns the environment variables that have this tool's prefix, such as DC_SERVER_, but match no
// setting. They are probably misspelled. They are not treated as errors, because systems such as Kubernetes set
// variables that can have the same prefix.
func (s *Set) UnknownVariables() (names []string) {
	known := map[string]bool{}
	for name, f := range s.flags {
		known[s.Variable(name)] = !f.isAction
	}
	for _, setting := range os.Environ() {
		name, _, _ := strings.Cut(setting, "=")
		if strings.HasPrefix(name, s.Variable("")) && !known[name] {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// ParseFlags is like Parse, but returns a [UsageError] if args contains any operands.
func (s *Set) ParseFlags(args []string, stdout io.Writer) error {
	operands, err := s.Parse(args, stdout)
	if err == nil && len(operands) > 0 {
		err = Usagef("unexpected argument %q: settings are given as -flag value", operands[0])
	}
	return err
}

// parseEnv reads environment variables for the flags that the command line did not set. Empty variables are ignored.
func (s *Set) parseEnv() error {
	s.source = environment
	for _, g := range s.groups {
		for _, f := range g.flags {
			raw := os.Getenv(s.Variable(f.name))
			if raw == "" || f.isAction || f.from != nowhere {
				continue
			}
			values, err := f.read(raw)
			if err == nil {
				err = s.set(f, values...)
			}
			if err != nil {
				return fmt.Errorf("in the environment, %s: %w", s.Variable(f.name), err)
			}
		}
	}
	return nil
}

// set assigns each of values to flag f. It also records whether they came from the command line, the environment or the
// configuration file.
func (s *Set) set(f *value, values ...string) error {
	for _, val := range values {
		// A flag with a fixed list of choices, shown as a|b in the help, is case-insensitive.
		if strings.Contains(f.arg, "|") {
			val = strings.ToLower(val)
		}
		f.from, f.restatesDefault = s.source, s.source == file && val != "" && val == f.shownDefault()
		if err := f.describeError(val, f.set(val)); err != nil {
			return err
		}
		f.remember(val)
	}
	return nil
}

// Variable returns the name of the environment variable for the named flag, such as DC_SERVER_LOG_LEVEL.
func (s *Set) Variable(name string) string {
	return strings.ToUpper(s.program + "_" + strings.ReplaceAll(name, "-", "_"))
}

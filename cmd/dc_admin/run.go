package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"golang.org/x/term"

	"github.com/distcache/distcache/internal/app/admin"
	"github.com/distcache/distcache/internal/app/config"
	"github.com/distcache/distcache/internal/core/access"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/internal/tls/tlsprobe"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

const program = "dc_admin"

// These constants are the default values of -timeout. changeTimeout is for changes to the cluster. It exceeds the
// node's own limit of one minute for such a change.
const (
	readTimeout   = 10 * time.Second
	changeTimeout = 75 * time.Second
)

// exitNewerFormat is the exit status when files were written by a newer version of distcache. dc_server uses the same
// status.
const exitNewerFormat = 3

// A command describes one dc_admin command, such as "status" or "backup".
type command struct {
	name              string
	operands          string        // argument syntax shown in the usage line
	subcommands       []string      // valid first arguments, for shell completion
	summary           string        // one-line description for the list of commands
	about             string        // full description for "help COMMAND"
	flags             []string      // flags lists the flags that the command accepts, in addition to the global flags.
	timeout           time.Duration // default for -timeout; 0 means no timeout
	timeoutPerRequest bool          // the timeout applies to each request, not to the whole command
	// oneNode is true if the command acts on one specific node. -connect must then be a single address.
	oneNode bool
	run     func(ctx context.Context, c *call) error
	// The field interrupted holds the hint to print if the command is interrupted or times out. If it is empty, a
	// default hint is used.
	interrupted string
}

// interruptHint returns the hint to print if dc_admin stops waiting for the node's response, such as that the change
// may still take effect. It returns "" if the command needs no hint.
func (cmd *command) interruptHint() string {
	if cmd.interrupted == "" && cmd.timeout == changeTimeout {
		return fmt.Sprintf("The change may still take effect: \"%s members\" shows whether it did.", program)
	}
	return cmd.interrupted
}

// commands returns all commands, in the order in which the help text lists them.
func commands() []*command {
	return []*command{statusCommand(), membersCommand(), topCommand(), checkCommand(), joinCommand(), grantCommand(),
		leaveCommand(), removeCommand(),
		transferCommand(), compactCommand(), verifyCommand(), backupCommand(), restoreCommand(), flushCommand(),
		listCommand(), getCommand(), haveCommand(), removeSessionCommand(), recordsCommand(), watchCommand(),
		convertCommand(), recoverCommand(), rejoinCommand(), certsCommand(), sealKeyCommand(), ticketsCommand(),
		accessCommand(), clientsCommand(), limitCommand(), redisCommand(), completionCommand(), versionCommand()}
}

// A call holds the state of one dc_admin invocation: its flags, arguments, output streams and admin client.
type call struct {
	*options
	node        *admin.Client
	operands    []string
	out         io.Writer
	stderr      io.Writer         // stderr is where progress, prompts and warnings are printed.
	terminal    bool              // true if stderr is a terminal
	promptInput io.Reader         // source of replies to confirmation prompts; nil without a terminal
	explain     func(error) error // explain adds a troubleshooting hint to an error from the admin client.
	screen      *os.File          // standard output if it is a terminal, otherwise nil
	untimed     context.Context   // untimed is the command's context without its timeout. A signal cancels it.
	activity    activity
	// The field interrupted holds the hint to print if the command is interrupted or times out. The hint tells the
	// operator whether anything has changed.
	interrupted string
}

// options holds the values of dc_admin's flags.
type options struct {
	connect []wire.Address
	tls     *config.TLS
	json    bool
	timeout time.Duration
	given   func(flag string) bool // given reports whether the named flag was set explicitly.
	stopOptions
	certOptions
	ringOptions
	sessionOptions
	ticketOptions
	limitOptions
	redisOptions
	rule access.Rule // the rule for "access allow"

	once    bool
	alive   bool
	ready   bool
	discard bool
	force   bool
	verify  bool
	salvage bool
	yes     bool
	data    string
	to      string
	members []raftstore.Node
}

type stopOptions struct {
	canStop     bool
	terminating bool
}

type certOptions struct {
	name   string
	days   uint64
	outDir string
}

type ringOptions struct {
	epoch time.Duration
	add   bool
	merge string
	drop  string
	show  bool
}

type sessionOptions struct {
	raw      bool
	withData bool
	prefix   string
	limit    uint64
	db       []int // the databases of the last -db flag
	kinds    string
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	opts, set := newOptions()
	operands, err := set.Parse(args, stdout)
	if err != nil {
		return err
	}
	for _, name := range set.UnknownVariables() {
		fmt.Fprintf(stderr, "%s: environment variable %s is ignored: there is no setting of that name\n", program, name)
	}
	if len(operands) > 0 && operands[0] == "help" {
		if len(operands) > 1 {
			if _, err := findCommand(operands[1:]); err != nil {
				return err
			}
		}
		return set.PrintHelp(stdout, operands[1:])
	}
	cmd, err := findCommand(operands)
	if err != nil {
		return err
	}
	usual, err := opts.findConnect()
	if err != nil {
		return err
	}
	if err := checkCommandFlags(cmd, set); err != nil {
		return err
	}
	if len(opts.db) > 1 && cmd.name != "access" && cmd.name != "redis" {
		return config.Usagef("-db takes only one number for %s", cmd.name)
	}
	if err := opts.checkConnect(cmd); err != nil {
		return err
	}
	if err := opts.tls.Load(0, slog.New(slog.NewTextHandler(stderr, nil))); err != nil {
		return err
	}
	opts.tls.ConfigureDialing(opts.connect)
	c := &call{options: opts, operands: operands[1:], stderr: &lockedWriter{w: stderr}, screen: terminalOf(stdout),
		terminal: terminalOf(stderr) != nil, promptInput: terminalInput(stderr), interrupted: cmd.interruptHint()}
	c.out = watchedWriter{stdout, &c.activity}
	return suggestWord(cmd, c.operands, c.execute(ctx, cmd, usual))
}

// execute runs cmd with its timeout, and adds hints to any error. The parameter usual is the address that the operator
// expects dc_admin to connect to. If dc_admin connects to another address, execute prints a notice.
func (c *call) execute(ctx context.Context, cmd *command, usual wire.Address) error {
	c.untimed = ctx
	c.timeout = cmp.Or(c.timeout, cmd.timeout)
	conn := &connector{addresses: c.connect, preferFor: preferenceWait}
	if c.timeout > 0 {
		conn.preferFor = min(conn.preferFor, c.timeout/2)
	}
	if c.timeout > 0 && !cmd.timeoutPerRequest {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.timeout)
		defer cancel()
	}
	// cron mails any output of a job to its owner. So when there is no terminal, "check" prints nothing unless it finds
	// a problem.
	quiet := cmd.name == "check" && !c.terminal
	var announced sync.Once
	// A dial may finish after this function has returned. Use up the sync.Once on return, so that such a dial prints no
	// notice.
	defer announced.Do(func() {})
	conn.announce = func(at wire.Address) {
		announced.Do(func() {
			if at.String() != usual.String() && cmd.name != "check" {
				fmt.Fprintf(c.stderr, "%s: using the node at %v\n", program, at)
			}
		})
	}
	c.node = admin.NewClient(conn.dial)
	defer c.node.Close()
	c.explain = func(err error) error {
		if errors.Is(err, admin.ErrNotAdmin) || errors.Is(err, admin.ErrUnreachable) && tlsconf.IsExplained(err) ||
			tlsprobe.IsConnClosed(err) {
			if why := tlsprobe.Mismatch(context.WithoutCancel(ctx), conn.address()); why != nil {
				return why
			}
		}
		return explain(err, conn.address(), c.timeout, c.interrupted)
	}
	if !quiet {
		defer c.reportWaits(c.untimed, conn)()
	}
	return c.explain(cmd.run(ctx, c))
}

// terminalOf returns w as a file if it is a terminal, and nil otherwise.
func terminalOf(w io.Writer) *os.File {
	if f, ok := w.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		return f
	}
	return nil
}

// suggestWord adds a "Did you mean" hint to a usage error if the first operand looks like a mistyped subcommand.
func suggestWord(cmd *command, operands []string, err error) error {
	if len(operands) == 0 || !errors.As(err, new(*config.UsageError)) {
		return err
	}
	if nearest := config.Nearest(operands[0], cmd.subcommands); nearest != "" && nearest != operands[0] {
		return config.Hint(err, "Did you mean \"%s %s %s\"?", program, cmd.name, nearest)
	}
	return err
}

// checkCommandFlags returns a usage error if a flag was given that cmd does not accept.
func checkCommandFlags(cmd *command, set *config.Set) error {
	for name, by := range commandsByFlag() {
		if set.Given(name) && !slices.Contains(by, cmd.name) {
			last := len(by) - 1
			return config.Usagef("-%s applies only to %s", name,
				strings.TrimPrefix(strings.Join(by[:last], ", ")+" and "+by[last], " and "))
		}
	}
	return nil
}

// commandsByFlag maps the name of each command-specific flag to the commands that accept it.
func commandsByFlag() map[string][]string {
	by := map[string][]string{}
	for _, cmd := range commands() {
		for _, name := range cmd.flags {
			by[name] = append(by[name], cmd.name)
		}
	}
	return by
}

func newOptions() (*options, *config.Set) {
	opts := &options{data: config.DataDir(), certOptions: certOptions{name: "distcache", days: 365},
		ringOptions: ringOptions{epoch: time.Hour}, sessionOptions: sessionOptions{limit: 100, db: []int{0}},
		ticketOptions: ticketOptions{every: 8 * time.Hour, life: 24 * time.Hour}}
	set := config.New(program, intro())
	opts.given = set.Given
	set.Help = func(w io.Writer, operands []string) { help(set, w, operands) }
	set.Completer = completionOffer()
	set.Group("Flags, before or after the command")
	set.Alternatives(&opts.connect, config.AdminAddress(config.DataDir()), "connect",
		"the node's admin address, or a comma-separated list, of which the first working address is used; if the "+
			"default socket does not exist, dc_admin tries the socket in "+packagedDir)
	set.Bool(&opts.json, "json", "print JSON, for scripts")
	set.Duration(&opts.timeout, "timeout",
		"how long to wait for the node's response; compact, verify, backup, restore and convert-log have no timeout "+
			"unless this flag is set (default 10s, or 75s for commands that change the cluster)")
	opts.tls = set.TLS(false)
	set.Group("Flags for top")
	set.Bool(&opts.once, "once", "print the overview once and exit")
	set.Group("Flags for check")
	set.Bool(&opts.alive, "alive", "check only liveness: fail if this process should be restarted")
	set.Bool(&opts.ready, "ready", "check only readiness: fail if this process cannot serve clients")
	set.Bool(&opts.canStop, "can-stop", "wait until this node can stop without costing the quorum")
	set.Bool(&opts.terminating, "terminating", "with -can-stop, tell the other members that this node will stop")
	set.Group("Flags for join and restore")
	set.Bool(&opts.discard, "discard", "delete the existing sessions and records: this node's for join, the whole "+
		"cluster's for restore")
	set.Group("Flags for backup")
	set.Bool(&opts.salvage, "salvage", "leave damaged sessions and records out of a backup, instead of failing")
	set.Bool(&opts.verify, "verify", "check an existing backup file and summarize it, without contacting a node")
	set.Group("Flags for leave, flush, recover, access and limit")
	set.Bool(&opts.yes, "yes", "proceed without asking for confirmation")
	set.Group("Flags for list, get, have, remove-session, records and watch")
	set.Bool(&opts.raw, "raw", "read the ID or prefix as literal text instead of hex")
	set.Bool(&opts.withData, "with-data", "also show session data or record values, which may be secret; for "+
		"redis, show the keys that have failed")
	set.String(&opts.prefix, "prefix", "P", "a prefix of an ID or key", "list only IDs or keys with this prefix")
	set.Count(&opts.limit, admin.MaxList, "limit", "maximum number of sessions or records to list; watch has no "+
		"limit unless this flag is set")
	set.Group("Flags for records, watch, access and redis")
	set.Func("db", "N", databasesSyntax, "0", "the number of the database that holds the records; for access, a "+
		"comma-separated list of the databases that the client may read and write; for redis, a list of the "+
		"databases to copy or compare instead of all", opts.setDatabases)
	set.Group("Flags for watch")
	set.String(&opts.kinds, "kinds", "KIND,…", "a comma-separated list of kinds of event",
		"print only these kinds of event")
	set.Group("Flags for remove, certs and redis")
	set.Bool(&opts.force, "force", "remove the node even if it is running; overwrite an existing certificate; "+
		"copy into a target that has keys")
	set.Group("Flags for certs")
	set.String(&opts.name, "name", "CLUSTER", "the name of a cluster", "the cluster name to put in the certificates")
	set.Count(&opts.days, 825, "days", "the certificate's lifetime in days")
	set.String(&opts.outDir, "out", "DIR", "the path of a directory",
		"the directory for a new certificate (default: NAME in the CA's directory)")
	set.Group("Flags for convert-log, recover and rejoin")
	set.String(&opts.data, "data", "DIR", "the path of a directory", "the node's data directory")
	set.Choice(&opts.to, []string{"bolt", "wal"}, "to", "the kind of log to convert to")
	set.List("members", "NAME=HOST:PORT,…", "a comma-separated list of NAME=HOST:PORT",
		"the surviving nodes that form the recovered cluster (default: only this node)", opts.addSurvivor)
	set.Group("Flags for seal-key")
	set.Duration(&opts.epoch, "epoch", "the length of a key epoch, 1m to 24h")
	set.Bool(&opts.add, "add", "add a new key ring to the file")
	set.String(&opts.merge, "merge", "OTHER", "the path of a key file", "copy the key rings of OTHER into the file")
	set.String(&opts.drop, "drop", "RING", "the ID of a ring", "remove a key ring from the file")
	set.Bool(&opts.show, "show", "list the key rings in the file without changing it")
	set.Group("Flags for tickets")
	set.Duration(&opts.every, "every", "the key rotation interval, 10s to 720h")
	set.Duration(&opts.life, "life", "the ticket lifetime, up to 168h; match the TLS servers' setting")
	set.Bool(&opts.dropOld, "drop-old", "replace all keys, which invalidates all existing tickets")
	addRuleFlags(set, &opts.rule)
	opts.addLimitFlags(set)
	opts.addRedisFlags(set)
	// Do not read command-specific flags from environment variables. A forgotten variable would silently affect later
	// commands. The mark also keeps these flags out of the general help.
	for name := range commandsByFlag() {
		set.MarkActions(name)
	}
	return opts, set
}

func intro() string {
	var b strings.Builder
	fmt.Fprintf(&b, "usage: %s [flags] COMMAND\n\nManages a running dc_server through its admin "+
		"listener.\n\nCommands:\n", program)
	var rows [][2]string
	for _, cmd := range commands() {
		rows = append(rows, [2]string{strings.TrimSpace(cmd.name + " " + cmd.operands), cmd.summary})
	}
	config.Columns(&b, rows)
	fmt.Fprintf(&b, "\nRun \"%s help COMMAND\" for a command's description and flags.\n\n", program)
	b.WriteString("ADDR is UNIX:PATH, TLS:HOST:PORT, or HOST:PORT such as 127.0.0.1:9100. Over plain IP, or over TLS " +
		"with a monitor certificate, only status, members, top, check and limit list are allowed.")
	return b.String()
}

// help prints the help text of the command named by operands, or the general usage if there is no such command.
func help(set *config.Set, w io.Writer, operands []string) {
	cmd, err := findCommand(operands)
	if err != nil {
		set.Usage(w)
		return
	}
	fmt.Fprintf(w, "usage: %s [flags] %s\n\n", program, strings.TrimSpace(cmd.name+" "+cmd.operands))
	config.Text(w, cmd.about)
	set.Flags(w, append([]string{"connect", "json", "timeout", "certs"}, cmd.flags...)...)
}

func findCommand(operands []string) (*command, error) {
	if len(operands) == 0 {
		return nil, config.Usagef("missing command: give one of %s", strings.Join(commandNames(), ", "))
	}
	for _, cmd := range commands() {
		if cmd.name == operands[0] {
			return cmd, nil
		}
	}
	if nearest := config.Nearest(operands[0], append(commandNames(), "help")); nearest != "" {
		return nil, config.Usagef("unknown command %q: did you mean %q?", operands[0], nearest)
	}
	return nil, config.Usagef("unknown command %q: give one of %s", operands[0], strings.Join(commandNames(), ", "))
}

func commandNames() (names []string) {
	for _, cmd := range commands() {
		names = append(names, cmd.name)
	}
	return names
}

// explain adds a troubleshooting hint or an exit status to err, the error of a command that connected to the given
// address. If the command was interrupted or timed out, the hint is interruptHint.
func explain(err error, at wire.Address, timeout time.Duration, interruptHint string) error {
	var nodeErr *admin.Error
	var status *config.StatusError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &status):
		return err
	case errors.Is(err, raftstore.ErrLater):
		return &config.StatusError{Err: err, Status: exitNewerFormat}
	case errors.As(err, &nodeErr):
		if nodeErr.Hint != "" {
			return config.Hint(nodeErr, "%s", nodeErr.Hint)
		}
		return nodeErr
	case errors.Is(err, context.Canceled) && interruptHint == "":
		return errors.New("interrupted")
	case errors.Is(err, context.Canceled):
		return config.Hint(errors.New("interrupted"), "%s", interruptHint)
	case tlsconf.IsExplained(err):
		return config.Hint(err, "Set -certs to the directory with this machine's certificate. To inspect it, run "+
			"\"dc_admin certs show DIR\".")
	case errors.Is(err, admin.ErrUnreachable) && errors.Is(err, os.ErrPermission):
		return config.Hint(err, "The socket belongs to the user that dc_server runs as. Run dc_admin as that user, or "+
			"as root.")
	case errors.Is(err, admin.ErrUnreachable):
		return config.Hint(err, "Is dc_server running? Set -connect or %s_CONNECT to its -admin address,\nor to "+
			"UNIX:DIR/admin.sock, where DIR is its data directory.",
			strings.ToUpper(program))
	case errors.Is(err, admin.ErrProxy):
		return config.Hint(fmt.Errorf("%v: %w", at, err), "dc_client supports only status, top and check. Other "+
			"commands need a dc_server.")
	case errors.Is(err, admin.ErrNotAdmin):
		hint := "-connect takes the -admin address of a dc_server or dc_client, not its -listen or -peer address."
		if tlsprobe.IsConnClosed(err) {
			hint += "\nIf this is the -admin address, dc_server exited before it responded, or is still starting; " +
				"see its log for the cause."
		}
		return config.Hint(fmt.Errorf("%v: %w", at, err), "%s", hint)
	case errors.Is(err, context.DeadlineExceeded):
		late := fmt.Errorf("%v: no response within %v", at, timeout)
		if interruptHint == "" {
			return late
		}
		return config.Hint(late, "%s", interruptHint)
	}
	return err
}

// checkNoOperands returns a usage error if the command called name was given any arguments.
func (c *call) checkNoOperands(name string) error {
	if len(c.operands) > 0 {
		return config.Usagef("%q takes no arguments, but was given %q", name, c.operands[0])
	}
	return nil
}

// printSuccess prints the formatted success message, or {"ok": true} with -json.
func (c *call) printSuccess(format string, args ...any) error {
	if c.json {
		return c.printJSON(map[string]bool{"ok": true})
	}
	_, err := fmt.Fprintf(c.out, format+"\n", args...)
	return err
}

// printJSON writes v to standard output as indented JSON.
func (c *call) printJSON(v any) error {
	enc := json.NewEncoder(c.out)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}

// sanitize replaces the unprintable characters in s, so that text from another machine cannot break a table or control
// the terminal.
func sanitize(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return unicode.ReplacementChar
	}, s)
}

// orDash returns s sanitized for a table cell, or "-" if s is empty.
func orDash(s string) string {
	if s == "" {
		return "-"
	}
	return sanitize(s)
}

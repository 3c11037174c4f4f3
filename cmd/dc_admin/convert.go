package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/base/bytesize"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/offline"
)

func convertCommand() *command {
	return &command{
		name:     "convert-log",
		operands: "-data DIR -to bolt|wal",
		summary:  "convert the Raft log of a stopped node between bolt and wal",
		about: `Stop dc_server, then run this command on the node's machine. It copies the Raft log into the format
given by -to, verifies the copy, and replaces the old log. Then start dc_server with the matching
-raft-log.

The copy needs as much free disk space as the log occupies. It is safe to interrupt the conversion:
the log is then in either the old or the new format, and running the command again finishes the job.
Convert one node at a time.

If the old log is a symbolic link, the files behind the link are deleted too. The new log is in the
data directory.`,
		flags:   convertFlags,
		ignores: connectionFlags(),
		run:     convertLog,
	}
}

type convertOptions struct {
	to string
}

func convertFlags(set *config.Set, o *options) {
	dataDirFlags(set, o)
	set.Choice(&o.to, []string{"bolt", "wal"}, "to", "the kind of log to convert to")
}

type dataDirOptions struct {
	data string
}

// dataDirFlags declares the flags of a command that works on the data directory of a stopped node.
func dataDirFlags(set *config.Set, o *options) {
	o.data = config.DataDir()
	set.String(&o.data, "data", "DIR", "the path of a directory", "the node's data directory")
}

func convertLog(ctx context.Context, c *call) error {
	if err := c.checkNoOperands("convert-log"); err != nil {
		return err
	}
	if c.to == "" {
		return config.Usagef(`"convert-log" needs the kind of Raft log to convert to: give -to bolt or -to wal`)
	}
	var to raftstore.LogKind
	if config.OneOf(&to, raftstore.LogBolt, raftstore.LogWAL)(c.to) != nil {
		return config.Usagef("-to: log kind must be bolt or wal, not %q", c.to)
	}
	done, err := offline.ConvertLog(ctx, c.data, to)
	switch {
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return config.Hint(errors.New("interrupted"), "Nothing is lost: the log is still of kind %s.", done.From)
	case err != nil:
		return explainOfflineError(err, c.data)
	}
	return c.printConversion(done)
}

// explainOfflineError adds a hint to err. It is for commands that work directly on dir, the data directory of a stopped
// node.
func explainOfflineError(err error, dir string) error {
	switch {
	case errors.Is(err, raftstore.ErrForeign) && !pathExists(dir):
		return config.Hint(fmt.Errorf("there is no directory %s", sanitize(dir)),
			"Set -data to the node's data directory, as given to dc_server.")
	case errors.Is(err, os.ErrPermission):
		return config.Hint(err, "The data directory belongs to the user that dc_server runs as. Run dc_admin as that "+
			"user, or as root.")
	case errors.Is(err, raftstore.ErrInUse):
		return config.Hint(err, "Stop its dc_server first.")
	}
	return err
}

func pathExists(dir string) bool {
	_, err := os.Stat(dir)
	return !errors.Is(err, os.ErrNotExist)
}

// A conversion is the JSON output of convert-log.
type conversion struct {
	OK      bool   `json:"ok"`
	From    string `json:"from"`
	To      string `json:"to"`
	Entries uint64 `json:"entries"` // number of Raft log entries copied
	First   uint64 `json:"first_index"`
	Last    uint64 `json:"last_index"`
	Bytes   int64  `json:"bytes"`
}

// printConversion prints the result of the convert-log command.
func (c *call) printConversion(done offline.Conversion) error {
	if c.json {
		from := done.From
		if !done.Done {
			from = done.To
		}
		return c.printJSON(conversion{true, from.String(), done.To.String(), done.Entries, done.First, done.Last,
			done.Bytes})
	}
	if !done.Done {
		return c.printSuccess("The log in %s is of kind %s already.", sanitize(c.data), done.To)
	}
	if done.Entries == 0 {
		return c.printSuccess("The log in %s, which has no entries, was of kind %s and is now of kind "+
			"%s.\nStart dc_server with -raft-log %s.",
			sanitize(c.data), done.From, done.To, done.To)
	}
	return c.printSuccess("The log in %s was of kind %s and is now of kind %s.\n"+
		"Copied and compared: %d entries, %d to %d, "+
		"%s; votes of term %d.\nStart dc_server with -raft-log %s.",
		sanitize(c.data), done.From, done.To, done.Entries, done.First, done.Last,
		bytesize.Format(done.Bytes), done.Term, done.To)
}

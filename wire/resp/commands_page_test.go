package resp

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/protocol/redisversion"
	"github.com/distcache/distcache/internal/test/testutil"
)

var updateCommands = flag.Bool("update-commands", false, "rewrite docs/reference/redis-commands.md")

const updateCommandLine = "make reference"

// groupTitles maps the keys of commandGroups to their headings in docs/reference/redis-commands.md, in the order of the
// page.
var groupTitles = []struct{ group, title string }{
	{"string", "Strings"}, {"bitmap", "Bitmaps"}, {"hash", "Hashes"}, {"list", "Lists"}, {"set", "Sets"},
	{"sortedset", "Sorted sets"}, {"hyperloglog", "HyperLogLog"}, {"stream", "Streams"},
	{"keyspace", "Keys and expiry"},
	{"pubsub", "Publish and subscribe"},
	{"transaction", "Transactions"}, {"scripting", "Scripts and functions"}, {"connection", "Connections"},
	{"", "Server and sorting"},
}

// TestCommandsPage checks that docs/reference/redis-commands.md matches the command table. With the flag
// -update-commands, it rewrites the page instead.
func TestCommandsPage(t *testing.T) {
	path, want := testutil.SourcePath("docs/reference/redis-commands.md"), commandsPage(t)
	if *updateCommands {
		testutil.OK(t, os.WriteFile(path, []byte(want), 0o644))
	}
	got, err := os.ReadFile(path)
	testutil.OK(t, err)
	if string(got) != want {
		t.Errorf("docs/reference/redis-commands.md does not match the command table; run: %s", updateCommandLine)
	}
}

// commandsPage returns the Markdown text of docs/reference/redis-commands.md.
func commandsPage(t *testing.T) string {
	groups := commandGroups()
	var sections, refused strings.Builder
	total := 0
	for _, g := range groupTitles {
		var names []string
		for _, c := range withSubcommands(groups[g.group]) {
			name := "`" + strings.ToUpper(strings.ReplaceAll(c.Name, "|", " ")) + "`"
			if reason := refusalReason(c); reason != "" {
				fmt.Fprintf(&refused, "| %s | %s |\n", name, reason)
			} else {
				names = append(names, name)
			}
		}
		total += len(names)
		fmt.Fprintf(&sections, "## %s\n\n%s\n\n", g.title, wrapList(names))
		delete(groups, g.group)
	}
	if len(groups) > 0 {
		t.Fatalf("the command groups %q are missing from groupTitles", slices.Sorted(maps.Keys(groups)))
	}
	return fmt.Sprintf(`# Redis commands

<!-- Generated from the command table. Do not edit. Run: %s -->

distcache supports the %d Redis commands and subcommands below, over RESP2 and RESP3. Its replies follow Redis %s.
[Differences from Redis](differences.md) has the limits and the exceptions.

Any command or subcommand that is not on this page gets an "unknown command" or "unknown subcommand" error. If Redis 7.0
has the command, the error code is UNSUPPORTED. This includes the geospatial commands.

%s%s
%s
## Recognized but refused

The server knows these commands, but always replies with an error.

| Command | Reason |
|---|---|
%s`, updateCommandLine, total, redisversion.Default, &sections, clientFlagsSection, readySection, &refused)
}

// clientFlagsSection describes the commands that no version of Redis documents.
const clientFlagsSection = "## memcached's client flags\n\n" +
	"memcached libraries store a value's type and compression in 32 bits beside the value. `DUMP` and `RESTORE` do " +
	"not carry\nthese client flags, and `SET` clears them. `dc_admin redis copy` keeps them with two commands that " +
	"only distcache has:\n\n" +
	"| Command | Effect | Needs the same rights as |\n|---|---|---|\n" +
	"| `DC.FLAGS key` | Returns the flags of a string, 0 for any other type, and null for a missing key. | `GET` |\n" +
	"| `DC.SET key ttl value flags` | Replaces the key with a string that has these flags. `ttl` is in milliseconds, " +
	"and 0 means no expiry. The keyspace notification is `restore`. | `RESTORE` |\n"

// readySection describes DC.READY.
const readySection = "## Health checks\n\n" +
	"`DC.READY` needs no password. It replies `+STATE ready`, or `+STATE unready` whenever `PING` would fail with " +
	"`-LOADING`.\nIt is for [HAProxy](../applications.md#survive-the-loss-of-a-proxys-machine).\n"

// withSubcommands returns the commands and their subcommands, sorted by name. It omits commands such as CONFIG that
// cannot be called without a subcommand.
func withSubcommands(commands []*tableRow) (all []*tableRow) {
	for _, c := range commands {
		if c.run != nil || c.do != nil {
			all = append(all, c)
		}
		all = slices.AppendSeq(all, maps.Values(c.subcommands))
	}
	slices.SortFunc(all, func(a, b *tableRow) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// refusalReason explains why the server always replies to c with an error. It returns "" if c is supported.
func refusalReason(c *tableRow) string {
	switch run := reflect.ValueOf(c.run).Pointer(); {
	case run == reflect.ValueOf(noCluster).Pointer():
		return "The server presents itself as a standalone Redis, not as a Redis Cluster."
	case run == reflect.ValueOf(noDump).Pointer():
		return "The payload format is not implemented. Use `FUNCTION LIST WITHCODE` and `FUNCTION LOAD`."
	case c.Name == "object|freq":
		return "As in Redis, it needs an LFU eviction policy, which the server never reports."
	}
	return ""
}

// wrapList joins items with commas, and breaks the text into lines of at most 120 columns.
func wrapList(items []string) string {
	var lines []string
	for _, item := range items {
		if last := len(lines) - 1; last >= 0 && len(lines[last])+len(", ,")+len(item) <= 120 {
			lines[last] += ", " + item
		} else {
			lines = append(lines, item)
		}
	}
	return strings.Join(lines, ",\n")
}

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/base/bytesize"
	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/raftstore"
)

func statusCommand() *command {
	return &command{
		name:    "status",
		summary: "show the state of this node",
		about: `Shows this node's cluster ID, version, uptime and role, its Raft log and applied indexes, the number
of sessions and records, its file sizes and free disk space, any admin operation in progress, and any
clock skew between the nodes.`,
		timeout: readTimeout,
		run:     status,
	}
}

func status(ctx context.Context, c *call) error {
	if err := c.checkNoOperands("status"); err != nil {
		return err
	}
	s, err := c.node.Status(ctx)
	if errors.Is(err, admin.ErrProxy) {
		return c.proxyStatus(ctx)
	}
	if err != nil {
		return err
	}
	if c.json {
		return c.printJSON(s)
	}
	if admin.Leaderless(s) {
		// Ignore the error: the member list only adds detail to the explanation of why there is no leader.
		list, _ := c.node.Members(ctx)
		c.printNoLeader(s, list)
		if admin.MajorityLost(list) != nil {
			s.Reason = "" // Clear the reason so that it is not printed twice: printNoLeader has already printed it.
		}
	}
	tw := tabwriter.NewWriter(c.out, 0, 0, 3, ' ', 0)
	line := func(name, format string, args ...any) { fmt.Fprintf(tw, name+"\t"+format+"\n", args...) }
	line("node", "%s", sanitize(s.Node))
	if s.ID != "" {
		line("id", "%s", sanitize(s.ID))
	}
	if s.RecoveredFrom != "" {
		line("cluster", "%s, recovered from %s", orDash(s.ClusterID), sanitize(s.RecoveredFrom))
	} else if s.ClusterID != "" {
		line("cluster", "%s", sanitize(s.ClusterID))
	}
	line("state", "%s", formatState(s))
	if s.Reason != "" {
		line("reason", "%s", sanitize(s.Reason))
	}
	if s.Doing != "" {
		line("in progress", "%s", sanitize(s.Doing))
	}
	if s.Version != "" { // An embedded node may have no version.
		line("version", "%s, up %s", sanitize(s.Version), formatSeconds(s.Uptime))
	}
	printCertificates(tw, admin.Certificates(s.Process))
	line("keys", "%d", s.Records)
	line("TLS sessions", "%d", s.Sessions-s.Records)
	if limits := formatLimits(s); limits != "" {
		line("limits", "%s", limits)
	}
	if what := formatSealing(s); what != "" {
		line("sealing", "%s", what)
	}
	if what := olderRings(s); what != "" {
		line("older rings", "%s", what)
	}
	if s.Role != admin.RoleMemory {
		if what := sanitize(admin.Level(s)); what != "" {
			line("level", "%s", what)
		}
		line("address", "%s", orDash(s.Address))
		line("leader", "%s", formatLeader(s))
		line("term", "%d", s.Term)
		line("applied index", "%d (log %d, committed %d, on disk %d)%s", s.Applied, s.LastIndex, s.Commit, s.Flushed,
			lagSuffix(s.Lag))
		line("files", "state %s, log %s%s%s", bytesize.Format(s.StateSize), bytesize.Format(s.LogSize),
			logKindSuffix(s),
			freeSpaceSuffix(s.LogFree))
		if s.KeyMemoryLimit > 0 {
			line("key memory", "%s of %s", bytesize.Format(s.KeyMemory), bytesize.Format(s.KeyMemoryLimit))
		}
		if s.DiskReserve > 0 {
			line("disk", "%s free, reserve %s", bytesize.Format(s.DiskFree), bytesize.Format(s.DiskReserve))
		}
		for _, p := range admin.ProcessProblems(s.Node, s.Process) {
			line("trouble", "%s", sanitize(p.Text))
		}
		line("reads", "%s", orDash(s.Reads))
		if s.Clocks != "" {
			line("clocks", "%s", sanitize(s.Clocks))
		}
	}
	for _, row := range appendSections(nil, databaseTable(s.Databases.List(), hasClusterLimit(s), topWidth)) {
		fmt.Fprintln(tw, row)
	}
	return tw.Flush()
}

// lagSuffix returns a note that the node is lag log entries behind the leader, to print after its applied index. It
// returns "" if lag is 0.
func lagSuffix(lag uint64) string {
	if lag == 0 {
		return ""
	}
	return fmt.Sprintf(", %d behind the leader", lag)
}

func formatState(s raftstore.Status) string {
	switch {
	case s.Role == admin.RoleMemory:
		return "keeps sessions in memory only"
	case s.Voter:
		return sanitize(string(s.Role)) + ", voter"
	}
	return sanitize(string(s.Role)) + ", not a voter"
}

// logKindSuffix returns the kind of the Raft log in parentheses, such as " (wal)", to print after the log's size.
func logKindSuffix(s raftstore.Status) string {
	if s.LogKind == "" {
		return "" // An in-memory server has no Raft log.
	}
	return " (" + sanitize(s.LogKind) + ")"
}

// freeSpaceSuffix returns a note to print after the size of the Raft log. The note says how many bytes of the log's
// file are unused.
func freeSpaceSuffix(free int64) string {
	if free == 0 {
		return ""
	}
	return ", " + bytesize.Format(free) + " of it free (reclaimed at the next restart)"
}

// formatLimits says how much of the node's limits the keys and TLS sessions use together. It returns "" if the node has
// no limit.
func formatLimits(s raftstore.Status) string {
	var limits []string
	if s.Limit > 0 {
		limits = append(limits, fmt.Sprintf("%d of %d entries", s.Sessions, s.Limit))
	}
	if s.MaxBytes > 0 {
		limits = append(limits, bytesize.Format(int64(s.Bytes))+" of "+bytesize.Format(s.MaxBytes))
	}
	return strings.Join(limits, "; ")
}

// formatSealing describes whether the node encrypts its stored data, and with which keys. It returns "" if the node has
// no encryption key.
func formatSealing(s raftstore.Status) string {
	switch {
	case s.SealedBy == "":
		return ""
	case s.SealsWith == "":
		return "not yet: new sessions are stored in plaintext until all members have a seal key"
	case s.Plain > 0:
		return fmt.Sprintf("with ring %s; %d older sessions and records are still in plaintext", sanitize(s.SealsWith),
			s.Plain)
	case s.SealedSince == nil:
		return fmt.Sprintf("with ring %s; this node's files may still contain plaintext session data",
			sanitize(s.SealsWith))
	}
	return fmt.Sprintf("with ring %s; all files sealed since %s", sanitize(s.SealsWith),
		s.SealedSince.Format(time.RFC3339))
}

// olderRings returns a phrase for the status output that says whether old encryption keys are still needed to decrypt
// stored data. It returns "" if there are no old keys. (A ring is one generation of encryption keys.)
func olderRings(s raftstore.Status) string {
	rings := strings.Fields(s.SealedBy)
	switch {
	case len(rings) == 0 || s.SealsWith == "":
		return ""
	// The node has a newer generation of encryption keys that it does not use yet, so the older keys are still in use.
	case !strings.HasPrefix(rings[len(rings)-1], s.SealsWith):
		return ""
	case s.OlderSessions+s.OlderRecords > 0:
		return fmt.Sprintf("needed by %d sessions and %d records", s.OlderSessions, s.OlderRecords)
	case len(rings) > 1 && !s.SealCommon:
		return "needed until all members are reachable and prefer the current ring"
	case len(rings) > 1:
		return "not needed: they can be dropped"
	}
	return ""
}

func formatLeader(s raftstore.Status) string {
	switch {
	case s.Leader == "" && s.LeaderAt == "":
		return "none"
	case s.LeaderAt == "":
		return sanitize(s.Leader)
	}
	return orDash(s.Leader) + " at " + sanitize(s.LeaderAt)
}

// formatSeconds formats a duration in its two largest units, such as "3d4h".
func formatSeconds(seconds int64) string {
	switch {
	case seconds < 60:
		return fmt.Sprintf("%ds", seconds)
	case seconds < 3600:
		return fmt.Sprintf("%dm%ds", seconds/60, seconds%60)
	case seconds < 24*3600:
		return fmt.Sprintf("%dh%dm", seconds/3600, seconds/60%60)
	}
	return fmt.Sprintf("%dd%dh", seconds/(24*3600), seconds/3600%24)
}

// printCertificates writes one row of a status table per certificate.
func printCertificates(table io.Writer, list []loadstats.Certificate) {
	for _, c := range list {
		if c.Expires.IsZero() {
			continue
		}
		text := c.Holder + ", " + strings.TrimPrefix(admin.Validity(c.Expires), "is valid ")
		if c.Listener != "" {
			text += " (-" + c.Listener + ")"
		}
		fmt.Fprintf(table, "certificate\t%s\n", sanitize(text))
	}
}

package admin

import (
	"fmt"
	"time"

	"github.com/distcache/distcache/internal/base/loadstats"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/raftstore"
)

// The kinds of problems.
const (
	NoLeader        = "no-leader"
	NotReady        = "not-ready" // the node that was asked
	kindDiverged    = "diverged"  // members' data differ
	kindClock       = "clock"
	kindUnreachable = "unreachable"
	kindNotServing  = "state" // a member that does not vote, or has no leader
	kindLag         = "lag"
	kindVersion     = "version"
	kindCertificate = "certificate"
	kindInsecure    = "insecure"
	kindSeal        = "seal"
	kindDisk        = "disk"
	kindLevel       = "level" // a member reads less than others write, or could write
)

// MaxLag is how many log entries a node may be behind. docs/alerts.yml has the same limit.
const MaxLag = 10_000

// maxUpgradeDuration is how long a cluster may have nodes of different versions.
const maxUpgradeDuration = time.Hour

// Problems are what is not well with a cluster, as the node with status s sees it. Whether that node itself is ready,
// its own health check tells.
func Problems(s raftstore.Status, members []raftstore.Member) (found []loadstats.Problem) {
	add := func(node, kind, format string, args ...any) {
		found = append(found, loadstats.Problem{Node: node, Kind: kind, Text: fmt.Sprintf(format, args...)})
	}
	if why := WhyNoLeader(s, members); why != "" {
		add("", NoLeader, "no leader: %s", why)
	}
	if s.Clocks != "" {
		add("", kindClock, "clocks: %s", s.Clocks)
	}
	if s.LevelHeldSince != nil && time.Since(*s.LevelHeldSince) > maxUpgradeDuration {
		add("", kindLevel, "upgrade unfinished for over an hour: the cluster is at level %s", Level(s))
	}
	written := 0
	for _, m := range members {
		written = max(written, m.Level)
	}
	for _, m := range members {
		found = append(found, memberProblems(m, s)...)
		if m.Role != raftstore.RoleUnreachable && m.ReadsLevel < written {
			add(m.Name, kindLevel, "supports only format level %d, but the cluster writes level %d: it receives no "+
				"updates until you upgrade it", m.ReadsLevel, written)
		}
	}
	return found
}

// memberProblems returns the problems of a member, as seen by the node whose status is s.
func memberProblems(m raftstore.Member, s raftstore.Status) (found []loadstats.Problem) {
	add := func(kind, format string, args ...any) {
		found = append(found, loadstats.Problem{Node: m.Name, Kind: kind, Text: fmt.Sprintf(format, args...)})
	}
	who := "a voter"
	if !m.Voter {
		who = "not a voter"
	}
	switch m.Role {
	case raftstore.RoleUnreachable:
		add(kindUnreachable, "unreachable (%s): %s", who, m.Error)
		return found
	case raftstore.RoleLeader, raftstore.RoleFollower:
		if !m.Voter {
			add(kindNotServing, "it does not vote")
		}
		if m.Reason != "" && m.Name != s.Node { // of which its own health check has told
			add(kindNotServing, "it is not ready: %s", m.Reason)
		}
	case raftstore.RoleCandidate:
		if s.Leader != "" {
			add(kindNotServing, "it has no leader")
		}
	default:
		add(kindNotServing, "it is %s, %s", m.Role, who)
	}
	if m.Divergence != "" {
		add(kindDiverged, "the members' data has diverged: %s", m.Divergence)
	}
	if m.Lag > MaxLag && m.Reason == "" { // of a version that gives no reason
		add(kindLag, "%d log entries behind", m.Lag)
	}
	if m.Certificate != "" && m.Expires != nil &&
		time.Until(*m.Expires) < tlsconf.WarningPeriod(m.ValidFrom, *m.Expires) {
		add(kindCertificate, "its certificate %s", Validity(*m.Expires))
	}
	if m.CertificateTrouble != "" {
		add(kindCertificate, "its new certificate was refused, and the previous one is still in use: %s", m.CertificateTrouble)
	}
	if m.DiskTrouble != "" {
		add(kindDisk, "%s", m.DiskTrouble)
	}
	if m.DiskSlow != "" {
		add(kindDisk, "%s", m.DiskSlow)
	}
	if m.SealTrouble != "" {
		add(kindSeal, "seal key: %s", m.SealTrouble)
	}
	if m.Insecure {
		add(kindInsecure, "peer port has no TLS: anyone who can reach it can read and change every session")
	}
	if m.Version != s.Version {
		add(kindVersion, "runs version %s, but %s runs %s", orUnknown(m.Version), s.Node, orUnknown(s.Version))
	}
	return found
}

// orUnknown is for nodes of older versions, which don't report a version.
func orUnknown(version string) string {
	if version == "" {
		return "unknown"
	}
	return version
}

// Leaderless tells whether the node belongs to a cluster without a leader, or is joining a cluster.
func Leaderless(s raftstore.Status) bool {
	return s.Leader == "" && (s.Role == raftstore.RoleCandidate || s.Role == raftstore.RoleJoining)
}

// WhyNoLeader tells why the cluster has no leader. It is empty if there is one.
func WhyNoLeader(s raftstore.Status, members []raftstore.Member) string {
	const joining = "this node is not a member of a cluster yet"
	switch {
	case !Leaderless(s):
		return ""
	case len(members) > 0:
		return Votes(members)
	case s.Reason != "":
		return joining + ": " + s.Reason
	}
	return joining
}

// Level says in which formats the cluster writes, and what keeps it from later ones. It is empty as long as there has
// only been one level.
func Level(s raftstore.Status) string {
	switch {
	case s.LevelHeld != "":
		return fmt.Sprintf("%d, could be %d: %s", s.Level, s.ReadsLevel, s.LevelHeld)
	case s.Level > raftstore.FirstLevel:
		return fmt.Sprint(s.Level)
	}
	return ""
}

// Validity says for how long a certificate is valid.
func Validity(until time.Time) string {
	left := time.Until(until)
	if left < 0 {
		return "expired on " + until.UTC().Format(time.DateOnly)
	}
	if left < 48*time.Hour {
		return "is valid until " + until.UTC().Format("2006-01-02 15:04 UTC")
	}
	return fmt.Sprintf("is valid for %d more days", int(left.Hours()/24))
}

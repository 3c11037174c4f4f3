package admin

import (
	"fmt"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/monitoring/diskfault"
	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/raftstore"
)

// MaxLag is how many Raft log entries a member may be behind before that is reported as a problem. docs/alerts.yml uses
// the same limit.
const MaxLag = 10_000

// maxUpgradeDuration is how long a rolling upgrade may stay unfinished before it is reported as a problem.
const maxUpgradeDuration = time.Hour

// impairment returns a Problem that is not a warning: it affects the service or its redundancy.
func impairment(node, kind, format string, args ...any) loadstats.Problem {
	return loadstats.Problem{Node: node, Kind: kind, Text: fmt.Sprintf(format, args...)}
}

// warning returns a Problem that is only a warning: it affects neither the service nor its redundancy.
func warning(node, kind, format string, args ...any) loadstats.Problem {
	return loadstats.Problem{Node: node, Kind: kind, Text: fmt.Sprintf(format, args...), Warning: true}
}

// Problems returns the cluster's problems, as seen by the node whose status is s. It does not check the readiness of
// the node itself; use the node's readiness check for that.
func Problems(s raftstore.Status, members []raftstore.Member) (found []loadstats.Problem) {
	if why := WhyNoLeader(s, members); why != "" {
		found = append(found, impairment("", NoLeader, "no leader: %s", why))
	}
	if s.Clocks != "" {
		found = append(found, warning("", kindClock, "clocks: %s", s.Clocks))
	}
	if s.LevelHeldSince != nil && time.Since(*s.LevelHeldSince) > maxUpgradeDuration {
		found = append(found,
			warning("", kindLevel, "upgrade unfinished for over an hour: the cluster is at level %s", Level(s)))
	}
	found = append(found, capacityProblems(s, members)...)
	written := 0
	for _, m := range members {
		written = max(written, m.Level)
	}
	for _, m := range members {
		found = append(found, memberProblems(m, s)...)
		if m.Role != raftstore.RoleUnreachable && m.ReadsLevel < written {
			found = append(found, impairment(m.Name, kindLevel, "supports only format level %d, but the cluster "+
				"writes level %d: it receives no updates until you upgrade it", m.ReadsLevel, written))
		}
	}
	if len(members) == 0 {
		found = append(found, CertificateProblems(s.Node, Certificates(s.Process))...)
	}
	found = append(found, riskWarnings(members)...)
	return append(found, clientProblems(s, members)...)
}

// memberProblems returns the problems of the member m, as seen by the node whose status is s.
func memberProblems(m raftstore.Member, s raftstore.Status) (found []loadstats.Problem) {
	add := func(kind, format string, args ...any) {
		found = append(found, impairment(m.Name, kind, format, args...))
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
		// Report a member that is not ready. Skip the local node, whose readiness is reported separately.
		if m.Reason != "" && m.Name != s.Node {
			add(kindNotServing, "it is not ready: %s", m.Reason)
		}
	case raftstore.RoleCandidate:
		if s.Leader != "" {
			add(kindNotServing, "it has no leader")
		}
	default:
		add(kindNotServing, "it is %s, %s", m.Role, who)
	}
	// A lagging member normally reports itself as not ready, and says why in m.Reason. But it may not have noticed its
	// lag yet.
	if m.Lag > MaxLag && m.Reason == "" {
		add(kindLag, "%d log entries behind", m.Lag)
	}
	found = append(found, ProcessProblems(m.Name, m.Process)...)
	if !config.SameRelease(m.Version, s.Version) {
		found = append(found, warning(m.Name, kindVersion, "runs version %s, but %s runs %s", orUnknown(m.Version),
			s.Node, orUnknown(s.Version)))
	}
	return found
}

// ProcessProblems returns the problems that the named node itself reports in p, such as those of its disk or its
// certificate. They need no comparison with other members.
func ProcessProblems(node string, p raftstore.Process) (found []loadstats.Problem) {
	add := func(kind, format string, args ...any) { found = append(found, impairment(node, kind, format, args...)) }
	warn := func(kind, format string, args ...any) { found = append(found, warning(node, kind, format, args...)) }
	for _, fault := range diskfault.Parse(p.Damage, p.DiskTrouble) {
		switch fault.Kind {
		case diskfault.Lost:
			add(kindFilesLost, "%s", fault.Text)
		case diskfault.Damaged:
			add(kindDamaged, "%s", fault.Text)
		case diskfault.Aborted, diskfault.Growing:
			warn(kindDisk, "%s", fault.Text)
		default:
			add(kindDisk, "%s", fault.Text)
		}
	}
	if p.Divergence != "" {
		add(kindDiverged, "the members' data has diverged: %s", p.Divergence)
	}
	if p.Outpaced != "" {
		add(kindLag, "%s", p.Outpaced)
	}
	found = append(found, CertificateProblems(node, Certificates(p))...)
	if p.DiskSlow != "" {
		warn(kindDisk, "%s", p.DiskSlow)
	}
	if p.SealTrouble != "" {
		report := warn
		if p.Undecryptable > 0 || p.SealMissing {
			report = add
		}
		report(kindSeal, "seal key: %s", p.SealTrouble)
	}
	if p.Insecure {
		warn(kindInsecure, "peer port has no TLS: anyone who can reach it can read and change every session")
	}
	return found
}

// HasExpiredCertificate reports whether the certificate of the node p, or its CA, has expired.
func HasExpiredCertificate(p raftstore.Process) bool {
	return p.Certificate != "" && p.Expires != nil && time.Now().After(*p.Expires)
}

// orUnknown returns version, or "unknown" if it is empty. An embedded node may have no version.
func orUnknown(version string) string {
	if version == "" {
		return "unknown"
	}
	return version
}

// Leaderless reports whether the node with status s knows no leader, because it is waiting for an election or is still
// joining a cluster.
func Leaderless(s raftstore.Status) bool {
	return s.Leader == "" && (s.Role == raftstore.RoleCandidate || s.Role == raftstore.RoleJoining)
}

// WhyNoLeader explains why the node with status s has no leader. It returns "" unless Leaderless(s) is true.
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

// Level returns text that describes the cluster's format level, which is the version of the data formats that it
// writes. The text also says what blocks an upgrade to a higher level. Level returns "" for an in-memory server.
func Level(s raftstore.Status) string {
	switch {
	case s.LevelHeld != "":
		return fmt.Sprintf("%d, could be %d: %s", s.Level, s.ReadsLevel, s.LevelHeld)
	case s.Level > 0:
		return fmt.Sprint(s.Level)
	}
	return ""
}

// Validity describes a certificate that expires at until, with a phrase such as "is valid for 3 more days" or "expired
// on 2026-01-02".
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

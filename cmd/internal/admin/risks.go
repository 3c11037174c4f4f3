package admin

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/distcache/distcache/internal/base/bytesize"
	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/raftstore"
)

// riskWarnings says what the next failure would cost a cluster that looks healthy.
func riskWarnings(members []raftstore.Member) []loadstats.Problem {
	return slices.Concat(twoVoters(members), sessionsLimit.lowerOn(members), bytesLimit.lowerOn(members))
}

// twoVoters warns if the cluster consists of two voters, which are less available than one. It returns nothing if a
// member is unreachable or does not vote, because that is a problem of its own.
func twoVoters(members []raftstore.Member) []loadstats.Problem {
	isImpaired := func(m raftstore.Member) bool { return !m.Voter || isUnreachable(m) }
	if len(members) != 2 || slices.ContainsFunc(members, isImpaired) {
		return nil
	}
	return []loadstats.Problem{warning("", kindRedundancy, "the only voters are %s and %s, so the cluster stops if "+
		"either fails: add a third node, or read its log if it should have joined", members[0].Name, members[1].Name)}
}

func isUnreachable(m raftstore.Member) bool { return m.Role == raftstore.RoleUnreachable }

// A storeLimit is a setting that each node has, but of which only the leader's value applies.
type storeLimit struct {
	flag   string
	of     func(raftstore.Member) uint64 // of returns a member's value, or 0 for no limit.
	format func(uint64) string
}

var (
	sessionsLimit = storeLimit{
		flag:   "-sessions",
		of:     func(m raftstore.Member) uint64 { return m.Limit },
		format: func(n uint64) string { return fmt.Sprint(n) },
	}
	bytesLimit = storeLimit{
		flag:   "-max-bytes",
		of:     func(m raftstore.Member) uint64 { return uint64(m.MaxBytes) },
		format: func(n uint64) string { return bytesize.Format(int64(n)) },
	}
)

// lowerOn returns a warning for each member on which l is lower than on another member.
func (l storeLimit) lowerOn(members []raftstore.Member) (found []loadstats.Problem) {
	members = slices.DeleteFunc(slices.Clone(members), isUnreachable)
	if len(members) == 0 {
		return nil
	}
	byLimit := func(a, b raftstore.Member) int {
		return cmp.Compare(cmp.Or(l.of(a), math.MaxUint64), cmp.Or(l.of(b), math.MaxUint64))
	}
	highest := slices.MaxFunc(members, byLimit)
	highestValue := "no limit"
	if l.of(highest) > 0 {
		highestValue = l.format(l.of(highest))
	}
	for _, m := range members {
		if byLimit(m, highest) < 0 {
			found = append(found, warning(m.Name, kindLowerLimit, "its %s is %s, but %s has %s: as the leader, it "+
				"evicts the keys above its own limit; use the same value on all nodes",
				l.flag, l.format(l.of(m)), highest.Name, highestValue))
		}
	}
	return found
}

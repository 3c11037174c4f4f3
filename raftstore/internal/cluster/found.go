package cluster

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/base/wait"
	"github.com/distcache/distcache/raftstore/internal/cluster/peerrpc"
	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica/batch"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// How a cluster is founded
//
// Nodes with the same -cluster list found a cluster once. One of them, the founder, writes the first log entry: a
// configuration whose voters are the founder and the nodes that have promised themselves to it. The others get that
// entry as any other.
//
//   - A node promises itself to one founder at a time, and notes that in node.json before it says so. It promises
//     nothing once it is a member of a cluster.
//   - The founder needs the promises of a majority of the list, itself included. Two founders can't both have one.
//   - A node that has not heard of its founder for a while may withdraw: it becomes another server, by a new
//     incarnation, if its log is still empty. The server that had promised never answers again, as if its disk had been
//     lost before anything was on it. One that has voted withdraws only when all others on the list answer and have no
//     log either: otherwise one of them may need its vote, to go on with what it has acknowledged. So does any node of
//     a list of which those that went on without it might leave a majority: see leavesMajority.
//   - A founder whose cluster can't begin, since too many of its voters withdrew or lost their disks, does the
//     same. Until a leader has been elected it says that it is new.
//   - All others that are on the list join, as do those that come later, or with an empty directory.

// founding is how this node founds its cluster with others.
type founding struct{ *Member }

// A listed is what a node of the -cluster list says of itself.
type listed struct {
	probe.Hello
	Address string
}

// listAnswers are what a node has heard of the others on the list.
type listAnswers struct {
	heard    []listed
	fresh    []listed // of those, the ones that belong to no cluster
	problems []string
	missing  []string // the nodes that do not answer, each with its error
}

// exists tells whether a cluster was founded.
func (v listAnswers) exists() bool { return len(v.heard) > len(v.fresh) }

// askList asks all others on the list who they are.
func (s founding) askList(ctx context.Context) (v listAnswers) {
	for _, c := range s.Cluster {
		if c.Name == s.Name {
			continue
		}
		h, err := s.Others.Greet(ctx, peernet.Peer{Address: c.Address})
		switch {
		case err != nil:
			v.missing = append(v.missing, fmt.Sprintf("%s (%v)", c.Name, err))
		case h.Phase != datadir.PhaseNew && s.lists(h.Name()):
			// members may have moved, to each other's addresses too
			v.heard = append(v.heard, listed{h, c.Address})
		case h.Name() != c.Name:
			v.problems = append(v.problems, "the node at "+c.Address+" is called "+h.Name()+", not "+c.Name+
				" as in the list of the cluster's nodes")
		case h.Founding != s.founding():
			v.problems = append(v.problems, "the node "+c.Name+" at "+c.Address+
				" was started with another list of the cluster's nodes, which must be the same on all")
		default:
			v.heard = append(v.heard, listed{h, c.Address})
			v.fresh = append(v.fresh, listed{h, c.Address})
		}
	}
	return v
}

// found has a new node found its cluster with others, or join it if it was founded before.
func (s founding) found() {
	began := time.Now()
	heard := began  // of the founder that this node has promised itself to
	absent := began // when no cluster was last found to exist
	for again := true; again; again = wait.For(s.Context, s.Timing.Found) {
		if len(s.Raft.Members()) > 0 { // the founder's entry has come
			return
		}
		v, id := s.askList(s.Context), s.Dir.Identity()
		late := time.Since(began) > s.Timing.FoundPatience
		if !v.exists() {
			absent = time.Now()
		} else if time.Since(absent) > s.Timing.FoundPatience || !v.founds(id.Founder) {
			if s.joinExisting(v) {
				return
			}
			continue
		}
		switch {
		case id.Founder != "" && id.Founder != s.ID:
			unused := func() bool {
				return s.Raft.LastIndex() == 0 && (v.blank(s.Cluster) ||
					s.Raft.Term() == 0 && !leavesMajority(len(s.Cluster)))
			}
			if v.founds(id.Founder) {
				heard = time.Now()
			} else if time.Since(heard) > s.Timing.FoundPatience {
				if unused() && s.Withdraw(unused) {
					return
				}
				v.problems = append(v.problems, fmt.Sprintf("this node has voted for %s, which is gone: all nodes of "+
					"the list have to be up", id.Founder.Name()))
			}
		case len(v.fresh)+1 == len(s.Cluster), late && len(v.fresh)+1 > len(s.Cluster)/2:
			if done, err := s.propose(&v); err != nil {
				s.End(err)
				return
			} else if done {
				return
			}
		}
		s.waitsFor(v.reason(late))
	}
}

// joinExisting joins a cluster that listed nodes belong to. It reports false if it has to be called again.
//
// That cluster may not be the one of this node's founder: see split.go. One server ID must never be in two clusters. So
// the node makes no promise from now on, and withdraws one that it has made unless the cluster has it as a member.
func (s founding) joinExisting(v listAnswers) (done bool) {
	var founder serverid.ID
	err := s.Dir.ChangeOf(s.ID, func(id *datadir.Identity) { // which waits for a promise that is being recorded
		s.joins.Store(true)
		founder = id.Founder
	})
	if err != nil {
		s.End(err)
		return true
	}
	known := slices.ContainsFunc(v.heard, func(l listed) bool { return l.Phase != datadir.PhaseNew && l.Knows() })
	if founder != "" && founder != s.ID && !known {
		return s.Withdraw(func() bool { return s.Raft.LastIndex() == 0 })
	}
	s.Logger.Info("the cluster exists: joining it")
	s.join(s.listed())
	return true
}

// reason says what a new node waits for. That has no kind, and so is not logged, before it is late.
func (v listAnswers) reason(late bool) (kind, reason string) {
	reason = "waiting for the cluster's nodes to be up"
	switch {
	case len(v.problems) > 0: // which say more than that others are missing
		kind = strings.Join(v.problems, "; ")
		reason = kind
	case late:
		kind = "waiting for a majority of the cluster's nodes to be up"
		reason = kind
	}
	if len(v.missing) > 0 {
		reason += ": no answer from " + strings.Join(v.missing, ", ")
	}
	return kind, reason
}

// founds tells whether a founder is up, is that server still, and has founded the cluster or is about to.
func (v listAnswers) founds(founder serverid.ID) bool {
	return slices.ContainsFunc(v.heard, func(l listed) bool {
		return l.ID == founder && (l.Phase != datadir.PhaseNew || l.Founder == founder)
	})
}

// blank tells whether all others on the list have answered, and have no log entry: so nobody has acknowledged anything.
func (v listAnswers) blank(list []Listed) bool {
	return len(v.fresh)+1 == len(list) &&
		!slices.ContainsFunc(v.fresh, func(l listed) bool { return l.LastIndex > 0 })
}

// leavesMajority tells whether a cluster may begin on so few nodes of a list that the others could found another: three
// of five may be its first voters, and two of these three are enough to lead it.
func leavesMajority(list int) bool {
	voters := list/2 + 1
	return list-(voters/2+1) > list/2
}

// propose makes this node the founder if no other new node comes before it by name. It is done when the cluster's first
// entry is written.
func (s founding) propose(v *listAnswers) (done bool, err error) {
	for _, l := range v.fresh {
		if l.Name() < s.Name || l.Founder != "" && l.Founder != s.ID {
			// That node is the founder, or another one is already. Nothing has come of this node's own proposal.
			return false, s.promiseTo("")
		}
	}
	if err := s.promiseTo(s.ID); err != nil {
		return false, err
	}
	voters := []raftnode.Member{{ID: s.ID, Address: s.Address}}
	for _, l := range v.fresh {
		switch ok, err := s.promised(s.Context, l, s.ID); {
		case ok:
			voters = append(voters, raftnode.Member{ID: l.ID, Address: l.Address})
		case errors.Is(err, errs.ErrOtherSeal):
			v.problems = append(v.problems, errs.Reason(err))
		}
	}
	if len(voters) <= len(s.Cluster)/2 {
		return false, nil
	}
	s.Logger.Info("founding the cluster", "voters", len(voters), "nodes", len(s.Cluster))
	if err := s.bootstrap(voters); err != nil {
		return false, err
	}
	s.Raft.Stand(s.Context)
	s.Tasks.Go(s.watch)
	return true, nil
}

// promiseTo notes to which founder this node has promised itself.
func (s founding) promiseTo(founder serverid.ID) error {
	if s.Dir.Identity().Founder == founder {
		return nil
	}
	return s.Dir.ChangeOf(s.ID, func(id *datadir.Identity) { id.Founder = founder })
}

// promised asks a new node to promise itself to a founder.
func (s founding) promised(ctx context.Context, l listed, founder serverid.ID) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, s.Timing.Hello)
	defer cancel()
	var out answer
	req := request{ID: founder, Founding: s.founding(), SealedBy: s.Keys.Rings()}
	err := s.Peers.Call(ctx, peernet.Peer{ID: l.ID, Address: l.Address}, peerrpc.OpFound, req, &out)
	return err == nil && out.Member, err
}

// promise answers a founder that asks this node to promise itself to it.
func (s founding) promise(req *request) (out answer, err error) {
	if !req.ID.Valid() || req.Founding == "" || req.Founding != s.founding() {
		return out, errs.Refuse("this node was started with another list of the cluster's nodes")
	}
	if err := s.Keys.Refuse(req.name(), req.SealedBy); err != nil {
		return out, err
	}
	if s.Halted() || len(s.Raft.Members()) > 0 {
		return out, batch.ErrRetry
	}
	granted := false
	err = s.Dir.ChangeOf(s.ID, func(id *datadir.Identity) {
		granted = id.Phase == datadir.PhaseNew && !s.joins.Load() && (id.Founder == "" || id.Founder == req.ID)
		if granted {
			id.Founder = req.ID
		}
	})
	if err != nil {
		s.End(err)
		return out, err
	}
	return answer{Member: granted}, nil
}

// onlyFounded tells whether this node's log has nothing but the entry that founds a cluster of several.
func (o *Options) onlyFounded() bool { return o.Raft.LastIndex() == 1 && len(o.Raft.Members()) > 1 }

// watch has a founder whose cluster can't begin found another, or join the one that the others have founded
// without it.
func (s founding) watch() {
	for range wait.Ticks(s.Context, s.Timing.FoundPatience) {
		if !s.onlyFounded() {
			return
		}
		v, voters := s.askList(s.Context), s.Raft.Members()
		if (v.exists() && !v.begun(voters) || v.hopeless(voters)) && s.Withdraw(s.onlyFounded) {
			return
		}
	}
}

// begun tells whether the cluster of these voters has: one of them is a member. Then each of them counts there, and
// waits for the log.
func (v listAnswers) begun(voters []raftnode.Member) bool {
	return slices.ContainsFunc(v.heard, func(l listed) bool {
		return l.Phase == datadir.PhaseMember &&
			slices.ContainsFunc(voters, func(m raftnode.Member) bool { return m.ID == l.ID })
	})
}

// hopeless tells whether too few of a cluster's founding voters are still the servers that they were.
func (v listAnswers) hopeless(voters []raftnode.Member) bool {
	left := len(voters)
	for _, l := range v.heard {
		was := slices.ContainsFunc(voters, func(m raftnode.Member) bool { return m.ID.Name() == l.Name() })
		is := slices.ContainsFunc(voters, func(m raftnode.Member) bool { return m.ID == l.ID })
		if was && !is {
			left--
		}
	}
	return left <= len(voters)/2
}

// founding tells one list of nodes from another: nodes that begin with different ones would each have a first log entry
// of their own, and Raft could not tell. Empty without a list.
func (o *Options) founding() string {
	if len(o.Cluster) == 0 {
		return ""
	}
	var b strings.Builder
	for _, l := range o.Cluster {
		fmt.Fprintf(&b, "%s=%s,", l.Name, l.Address)
	}
	sum := sha256.Sum256([]byte(b.String()))
	return hex.EncodeToString(sum[:8])
}

// bootstrap makes an empty node the member of a new cluster. One that is its only voter notes that before anything is
// acknowledged.
func (m *Member) bootstrap(voters []raftnode.Member) error {
	err := m.Raft.Bootstrap(voters)
	if errors.Is(err, raftnode.ErrStopped) && m.Context.Err() != nil {
		return context.Cause(m.Context)
	}
	if err != nil { // that the log is not empty, too: nobody else knows this server's ID
		return fmt.Errorf("start a new cluster: %w", err)
	}
	if len(voters) == 1 {
		m.noteMember()
	}
	return nil
}

package admin

import (
	"fmt"
	"strings"

	"github.com/distcache/distcache/internal/base/extension"
	"github.com/distcache/distcache/internal/monitoring/quorumloss"
	"github.com/distcache/distcache/raftstore"
)

// Votes explains to an operator whether the cluster can elect a leader. The text says which voters respond, and how
// many are needed for a quorum. A voter that has lost its data directory does not count as responding. Without a
// quorum, the text also explains how to recover.
func Votes(members []raftstore.Member) string {
	var up, down, lost []string
	for _, m := range members {
		switch {
		case !m.Voter:
		case m.Error == "" && m.Role != raftstore.RoleUnreachable:
			up = append(up, m.Name)
		case m.Instead != "":
			lost = append(lost, m.Name)
		default:
			down = append(down, m.Name)
		}
	}
	voters, verb := len(up)+len(down)+len(lost), "respond"
	if len(up) == 1 {
		verb = "responds"
	}
	text := fmt.Sprintf("%d of %d voters %s", len(up), voters, verb)
	if len(up) > 0 {
		text += " (" + strings.Join(up, ", ") + ")"
	}
	quorum := voters/2 + 1
	if len(up) >= quorum {
		text += ", which is enough to elect a leader"
	} else {
		text += fmt.Sprintf(", but a quorum is %d", quorum)
	}
	if len(down) > 0 {
		text += "; no response from " + strings.Join(down, ", ")
	}
	if loss := MajorityLost(members); loss != nil {
		return text + "; " + loss.String() + recoveryAdvice(loss)
	}
	if len(lost) > 0 {
		text += "; " + quorumloss.DirectoriesLost(lost)
	}
	if len(up) < quorum {
		text += missingVotersAdvice
	}
	return text
}

// MajorityLost checks whether members have permanently lost their quorum. It returns nil if a quorum is still possible.
func MajorityLost(members []raftstore.Member) *quorumloss.Loss {
	var noStore *raftstore.Store // dc_admin has no node, and the type is enough to find the extension.
	return extension.As[quorumloss.Detector[raftstore.Member]](noStore).DetectLoss(members)
}

// missingVotersAdvice is the remedy for a lost quorum if the unreachable voters may or may not still exist.
const missingVotersAdvice = `; if the missing voters are permanently lost, see "dc_admin help recover"`

// recoveryAdvice returns instructions for recovering a cluster that has permanently lost its quorum. The text is meant
// to follow the description of the loss. It is "" if no reachable node has data to recover from.
func recoveryAdvice(l *quorumloss.Loss) (text string) {
	switch {
	case l.Best.Name == "":
		return ""
	case l.Elsewhere:
		text = fmt.Sprintf(". To keep this data, stop all nodes, run \"dc_admin recover\" on %s, start it, and then "+
			"start the others with empty directories. To join the other cluster instead, check that it has a "+
			"quorum, and empty this node's directory", l.Best.Name)
	default:
		text = ": stop it, run \"dc_admin recover\" there, and start it; then the others join it"
	}
	if len(l.Silent) > 0 {
		text += fmt.Sprintf(". First check whether the unreachable nodes (%s) can be brought back",
			strings.Join(l.Silent, ", "))
	}
	return text
}

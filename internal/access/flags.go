package access

import (
	"slices"
	"strings"

	"github.com/distcache/distcache/internal/data/dblist"
)

// Flags returns the arguments with which "dc_admin access allow" sets r. CheckPasswords is shown as -check-passwords,
// although that command does not have such a flag.
func (r *Rule) Flags() []string {
	flags := append(r.Write.flags("-"), r.Read.flags("-read-")...)
	if r.All {
		flags = append(flags, "-all")
	}
	if r.PrivateChannels {
		flags = append(flags, "-private-channels")
	}
	if len(r.Serves) > 0 {
		flags = append(flags, "-serves", strings.Join(r.Serves, ","))
	}
	if r.CheckPasswords {
		flags = append(flags, "-check-passwords")
	}
	return flags
}

// flags returns the arguments of "dc_admin access allow" that give the access g. Each flag's name starts with prefix.
func (g *Grant) flags(prefix string) (flags []string) {
	if len(g.Databases) > 0 {
		flags = append(flags, prefix+"db", dblist.Format(g.Databases))
	}
	if g.Sessions {
		flags = append(flags, prefix+"sessions")
	}
	if len(g.Channels) > 0 {
		channels := slices.Clone(g.Channels)
		for i, channel := range channels {
			if channel == "" {
				channels[i] = "*"
			}
		}
		flags = append(flags, prefix+"channels", strings.Join(channels, ","))
	}
	if len(g.Tickets) > 0 {
		flags = append(flags, prefix+"tickets", strings.Join(g.Tickets, ","))
	}
	return flags
}

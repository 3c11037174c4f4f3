package admin

import (
	"cmp"
	"slices"
	"sync"

	"github.com/distcache/distcache/raftstore"
)

// A pageDirectory remembers the URLs of the members' live pages. A member reports its URL only while it is reachable,
// but a browser must also know where a member will return. The zero value is ready to use.
type pageDirectory struct {
	mu     sync.Mutex
	byName map[string]string
}

// complete returns a copy of members in which the unreachable members have their last known URLs. It remembers the URLs
// for the next call, and forgets those of former members.
func (d *pageDirectory) complete(members []raftstore.Member) []raftstore.Member {
	d.mu.Lock()
	defer d.mu.Unlock()
	members = slices.Clone(members)
	known := make(map[string]string)
	for i := range members {
		m := &members[i]
		if isUnreachable(*m) {
			m.Page = cmp.Or(m.Page, d.byName[m.Name])
		}
		known[m.Name] = m.Page
	}
	d.byName = known
	return members
}

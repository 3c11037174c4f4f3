package access

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/distcache/distcache/internal/base/keymask"
	"github.com/distcache/distcache/wire"
)

// This file moves the accounts of a proxy's password clients to a node; see package usage. A node treats a report as
// hostile input. It takes figures only for the names whose passwords the proxy may check, and of those it takes only
// numbers and one short line of printable text.

const (
	maxReportedNames = 1024    // the names of which a node keeps the connections, per proxy
	maxReportedCount = 1 << 32 // any number in one report
	maxLacksBytes    = keymask.MaxBytes + 64
	// keepFlush is how long the announcement of a flush holds. It covers a flush that waits for an election.
	keepFlush = 10 * time.Second
)

// A Reporter is the extension of a proxy; see package extension.
type Reporter interface {
	// ReportClientsOf makes the proxy send the results of t.TakeReport to its nodes. It replaces any earlier table.
	ReportClientsOf(t *Accounts)
	// NoteRefusal is the Guard's Config.OnRefusal.
	NoteRefusal(name string)
}

// reported holds the figures of an account that a proxy has reported.
type reported struct {
	Totals
	connections int
}

// TakeReport returns the names whose figures have changed, as far as their JSON fits in maxBytes. Their Requests and
// Refusals are the increments since the previous call. isFirst says that the report is for another connection than the
// previous one, whose node does not know the numbers of connections yet.
func (t *Accounts) TakeReport(isFirst bool, maxBytes int) (list []Usage) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, a := range t.accounts { // The order is random, so no name is always left out.
		if isFirst {
			a.reported.connections = 0
		}
		now := reported{Totals{}.plus(a), len(a.clients)}
		if now == a.reported && !a.usesOldPassword() { // The node forgets an old password unless it is repeated.
			continue
		}
		u := a.usage(identity{name: id.name})
		u.Requests, u.Refusals = now.Requests-a.reported.Requests, now.Refusals-a.reported.Refusals
		u.LastRefusalAt = time.Time{} // The node uses its own clock.
		if u.Refusals == 0 {
			u.LastRefusal = ""
		}
		text, _ := json.Marshal(u) // The type cannot fail.
		if len(text) < maxBytes {
			maxBytes -= len(text) + len(",")
			list, a.reported = append(list, u), now
		}
	}
	return list
}

// proxied holds what a node keeps of the reports on one connection. Accounts.mu guards it.
type proxied struct {
	accounts map[*account]struct{}  // the accounts whose viaProxies has this connection
	flushes  map[int]announcedFlush // by database
}

// reports returns c.proxied, and creates it if necessary. The caller holds Accounts.mu.
func (c *Client) reports() *proxied {
	if c.proxied == nil {
		c.proxied = &proxied{accounts: make(map[*account]struct{}), flushes: make(map[int]announcedFlush)}
	}
	return c.proxied
}

// MayReportOn reports whether name has a password that the client, a proxy, may check.
func (r *Rights) MayReportOn(name string) bool {
	return r != nil && r.Serves(name) && r.policy.hasAnyPassword(name)
}

func (p *Policy) hasAnyPassword(name string) bool {
	for _, o := range p.passwords.Owners {
		if o.Name == name {
			return true
		}
	}
	return false
}

// ReceiveReport adds to the accounts what c, a proxy, has reported: the requests of its clients without a name, and
// list, a result of [Accounts.TakeReport]. It does not block, and does nothing if c is nil.
func (c *Client) ReceiveReport(unnamedRequests uint64, list []Usage) {
	if c == nil {
		return
	}
	c.account.requests.Add(min(unnamedRequests, maxReportedCount))
	rights := c.Latest()
	for i := range list {
		u := &list[i]
		if !u.isReportable() || !rights.MayReportOn(u.Name) {
			// The proxy may have served the name until now. Its connections must not stay in the table.
			c.update(func() { c.dropConnections(c.guard.accounts[identity{u.Name, PasswordRole}]) })
			continue
		}
		a := c.setConnections(u.Name, u.Connections)
		a.requests.Add(u.Requests)
		if u.OldPassword {
			c.update(func() { a.noteOldPassword(keepOldReport) })
		}
		for _, db := range u.Databases {
			a.used.add(use(db))
		}
		if slices.Contains(u.Uses, "channels") { // Redis clients use neither sessions nor ticket keys.
			a.used.add(usedChannels)
		}
		if u.Refusals > 0 {
			c.guard.countRefusals(a, u.Name, u.Refusals, u.LastRefusal, "via", c.describeMachine())
		}
	}
}

// isReportable reports whether u could be a result of [Accounts.TakeReport].
func (u *Usage) isReportable() bool {
	hasValidCounts := u.Connections >= 0 && max(uint64(u.Connections), u.Requests, u.Refusals) <= maxReportedCount
	hasValidText := len(u.LastRefusal) <= maxLacksBytes && keymask.IsPrintable(u.LastRefusal)
	return hasValidCounts && hasValidText && !slices.ContainsFunc(u.Databases, isNoDatabase)
}

func isNoDatabase(db int) bool { return db < 0 || db >= wire.Databases }

// setConnections records that name has n connections to the proxy c, and returns the name's account.
func (c *Client) setConnections(name string, n int) (a *account) {
	c.update(func() {
		a = c.guard.accountOf(identity{name, PasswordRole})
		a.left = time.Now()
		c.dropConnections(a)
		accounts := c.reports().accounts
		if n == 0 || len(accounts) == maxReportedNames {
			return
		}
		if a.viaProxies == nil {
			a.viaProxies = make(map[*Client]int)
		}
		accounts[a], a.viaProxies[c] = struct{}{}, n
	})
	return a
}

// dropConnections forgets the connections that the proxy c has reported for a, which may be nil. The caller holds
// Accounts.mu.
func (c *Client) dropConnections(a *account) {
	if a != nil && a.viaProxies[c] > 0 {
		delete(a.viaProxies, c)
		delete(c.proxied.accounts, a)
		a.left = time.Now()
	}
}

// WithdrawReport forgets the connections that c, a proxy, has reported. It does nothing if c is nil.
func (c *Client) WithdrawReport() { c.update(c.withdrawConnections) }

// withdrawConnections is WithdrawReport for a caller that holds Accounts.mu.
func (c *Client) withdrawConnections() {
	if c.proxied == nil {
		return
	}
	for a := range c.proxied.accounts {
		c.dropConnections(a)
	}
}

// A Flush tells a node on whose behalf a proxy is about to flush databases, so that the node's log can name them.
type Flush struct {
	Databases []int    `json:"databases"`
	Names     []string `json:"names,omitempty"` // several if their writes share a commit
}

// NewFlush returns the announcement for a flush by the given clients of a proxy.
func NewFlush(clients Clients, databases []int) *Flush {
	f := &Flush{Databases: databases}
	for _, c := range clients {
		if c.UsesPassword() && len(f.Names) < maxDescribed {
			f.Names = union(f.Names, c.name)
		}
	}
	return f
}

// An announcedFlush is what a node keeps of a Flush.
type announcedFlush struct {
	names []string
	at    time.Time
}

// ReceiveFlush records the flush that c, a proxy, has announced. It does not block, and does nothing if c is nil.
func (c *Client) ReceiveFlush(f *Flush) {
	if len(f.Names) > maxDescribed || slices.ContainsFunc(f.Databases, isNoDatabase) {
		return
	}
	rights := c.Latest()
	names := slices.DeleteFunc(f.Names, func(name string) bool { return !rights.MayReportOn(name) })
	c.update(func() {
		for _, db := range f.Databases {
			c.reports().flushes[db] = announcedFlush{names, time.Now()}
		}
	})
}

// announcedFlushers returns the names for which c, which may be nil, has just announced a flush of database db.
func (c *Client) announcedFlushers(db int) (names []string) {
	c.update(func() {
		if c.proxied != nil && time.Since(c.proxied.flushes[db].at) < keepFlush {
			names = c.proxied.flushes[db].names
		}
	})
	return names
}

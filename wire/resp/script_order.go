package resp

import (
	"slices"
	"strings"

	"github.com/distcache/distcache/wire/resp/internal/reply"
	"github.com/distcache/distcache/wire/resp/internal/script"
)

// This file keeps the order of a transaction's uses of the script cache. SCRIPT FLUSH, LOAD and EXISTS run once, when
// EXEC arrives. EVAL and EVALSHA run later with the commit, and possibly several times. So in a transaction that has
// both, the scripts are looked up when EXEC arrives too.

// A pinnedScript is the result of looking up or compiling a step's script in advance.
type pinnedScript struct {
	script *script.Script
	err    error
}

// A scriptPinner pins the scripts of one transaction.
type scriptPinner struct {
	client  *clientConn
	charged map[*script.Script]bool // the scripts that count toward the transaction's memory
}

// newScriptPinner returns a scriptPinner for a transaction of commands, or nil if none of them is SCRIPT.
func (cc *clientConn) newScriptPinner(commands []queued) *scriptPinner {
	if !slices.ContainsFunc(commands, func(c queued) bool { return strings.HasPrefix(c.Name, "script|") }) {
		return nil
	}
	return &scriptPinner{cc, make(map[*script.Script]bool)}
}

// pin looks up or compiles the script of c now. It returns nil if p is nil, or if c is neither EVAL nor EVALSHA.
func (p *scriptPinner) pin(c queued) *pinnedScript {
	if p == nil || !c.isEval() {
		return nil
	}
	scratch := p.client.conn.Budget().Work.Lease()
	defer scratch.Release()
	ahead := call{s: p.client.s, client: p.client}
	ahead.Memory = &scratch
	ahead.setCommand(c.tableRow, c.args)
	s, _, err := ahead.parseEval()
	if _, isReply := err.(reply.Static); err != nil && !isReply {
		err = memoryRefusal(err)
	}
	if err == nil && !p.charged[s] { // The transaction holds the script even if the cache drops it.
		if refused := p.client.reserveTxMemory(compileCost(len(s.Text))); refused != "" {
			return &pinnedScript{err: refused}
		}
		p.charged[s] = true
	}
	return &pinnedScript{s, err}
}

package keyspace

import (
	"slices"
	"time"

	"github.com/distcache/distcache/internal/routing/forward"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file encodes the reply to a forwarded request. It has two lists:
//
//	results   one per executed command, as the front end has encoded it; empty if the command's WATCH has failed
//	renewals  see late.go: database, key, TTL, version (counted back from the commit's), lock flag, command index

// encodeReply returns the reply with the given results of commands. It includes those renewals that belong to commands.
// Their versions must be those of a commit with the version 0.
func encodeReply(results [][]byte, commands []*Txn, renewals []renewal) []byte {
	var w forward.Writer
	w.List(results)
	isForeign := func(r renewal) bool { return !slices.Contains(commands, r.by) }
	renewals = slices.DeleteFunc(slices.Clone(renewals), isForeign)
	w.Int(len(renewals))
	for _, r := range renewals {
		w.Int(int(r.name.DB))
		w.Text(r.name.Key)
		w.Uint(uint64(r.ttl))
		w.Uint(-r.version)
		w.Bool(r.mayLock)
		w.Int(slices.Index(commands, r.by))
	}
	return w
}

// parseReply passes the results in reply to the first n of commands. version is the version of their commit.
func parseReply(reply []byte, commands []*Txn, version uint64) (n int, renewals []renewal, ok bool) {
	r := forward.NewReader(reply)
	results := r.List(len(commands))
	for i, result := range results {
		commands[i].err = nil
		if len(result) == 0 {
			commands[i].err = ErrWatched
		} else if !commands[i].Command.SetResult(result) {
			return 0, nil, false
		}
	}
	for range r.Len(wire.MaxWideParts) {
		renewals = append(renewals, renewal{name: store.Name{DB: uint8(r.Int(wire.Databases - 1)), Key: r.Text()},
			ttl: time.Duration(r.Uint()), version: version - r.Uint(), mayLock: r.Bool(),
			by: commands[r.Int(len(commands)-1)]})
	}
	return len(results), renewals, r.Done() && len(results) > 0
}

// FinishedCommands returns the commands of q that the leader has executed or denied, according to its encoded response.
func FinishedCommands(q *forward.Request, response []byte) [][]byte {
	p, ok := forward.ParseResponse(response, q)
	switch {
	case !ok:
		return nil
	case p.Outcome == forward.Denied:
		return q.Commands
	}
	results := forward.NewReader(p.Reply).List(len(q.Commands))
	return q.Commands[:len(results)]
}

package sim

import (
	"bytes"
	"context"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/distcache/distcache/internal/protocol/stagedcommit"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// simPieces names the records that piecesClient keeps equal. No other client uses their databases.
var simPieces = []store.Name{{DB: 13, Key: "a"}, {DB: 46, Key: "b"}, {DB: 13, Key: "c"}}

// piecesClient stores the same number in all of simPieces with staged transactions, until ctx is done. Its pieces are
// tiny, so that they fit the shortest Raft logs, and it holds them long enough to meet restarts and snapshots. It
// checks the records before each step.
func (s *sim) piecesClient(ctx context.Context) {
	rng := rand.New(rand.NewPCG(s.seed, 'p'))
	commit := func(parts ...wire.Part) (version uint64, ok bool) {
		s.think(time.Duration(rng.IntN(60)) * time.Millisecond)
		p := s.nodes[rng.IntN(len(s.nodes))].running()
		if p == nil {
			return 0, false
		}
		call, cancel := context.WithTimeout(context.Background(), simCallTimeout)
		defer cancel()
		s.checkPieces(call, p)
		version, err := p.Commit(call, parts)
		return version, err == nil
	}
	for number := 0; ctx.Err() == nil; number++ {
		var final []wire.Part
		for len(final) < len(simPieces) && ctx.Err() == nil {
			name := simPieces[len(final)]
			stage := stagedcommit.Stage(name.DB, time.Second)
			version, ok := commit(stage, wire.Part{Do: wire.DoStore, DB: name.DB, Key: []byte(name.Key),
				Record: wire.Record{Value: []byte(strconv.Itoa(number))}})
			if ok {
				final = append(final, stagedcommit.Apply(&stage, version))
			}
		}
		if len(final) == len(simPieces) {
			commit(final...)
		}
	}
}

// checkPieces reads simPieces through p, and fails the simulation if their values differ.
func (s *sim) checkPieces(ctx context.Context, p *process) {
	records, _ := p.Read(ctx, simPieces, store.Values) // A failed read has no records.
	for _, r := range records {
		if !bytes.Equal(r.Value, records[0].Value) {
			s.fail("not linearizable", "%s: a staged transaction is visible in part: %q and %q", p.who,
				records[0].Value, r.Value)
		}
	}
}

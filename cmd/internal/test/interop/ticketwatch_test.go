package interop

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"syscall"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/resumecheck"
	"github.com/distcache/distcache/internal/tls/tickets"
)

// A watch checks that TLS servers on two machines accept each other's session tickets. Once per second it gets a ticket
// from every server, and later presents the ticket to the corresponding server on the other machine. Each ticket is
// presented three times: immediately, shortly before its key may expire, and after its key must have expired.
type watch struct {
	fleet   *fleet
	records []*ticketHistory
	stop    context.CancelFunc
	stopped sync.WaitGroup
}

// A ticketHistory records the resumption results for one pair of TLS servers of the same kind.
type ticketHistory struct {
	pair        [2]*tlsServer
	minLifetime time.Duration // a ticket must be accepted for at least this long
	maxLifetime time.Duration // a ticket must be rejected after this long

	err    error // the error that stopped the watch early, if any
	keys   map[string]bool
	held   []*heldTicket
	tries  []attempt
	differ []mismatch
}

// A heldTicket is a TLS session ticket that the test keeps for later resumption attempts.
type heldTicket struct {
	*resumecheck.Session
	from  int // index of the machine that issued the ticket
	made  time.Time
	tried int
}

type attempt struct {
	from     int
	made, at time.Time
	resumed  bool
}

// A mismatch is a period in which two TLS servers encrypted tickets with different keys. It lasts from the first to the
// last sample that showed these two keys, so a delay between samples cannot make it seem longer than it was.
type mismatch struct {
	keyNames [2]string
	from, to time.Time
}

// slack is the tolerance for scheduling delays on a busy machine.
const slack = 4 * time.Second

func (fl *fleet) watch(t *testing.T) *watch {
	t.Helper()
	w := &watch{fleet: fl}
	ctx, stop := context.WithCancel(t.Context())
	w.stop = stop
	set := &tickets.Set{Every: fl.period, Life: 2 * fl.period}
	for i, s := range fl.machines[0].servers {
		r := &ticketHistory{pair: [2]*tlsServer{s, fl.machines[1].servers[i]}, keys: map[string]bool{},
			minLifetime: set.Life}
		if s.format != "" {
			format, err := tickets.FindFormat(s.format)
			testutil.OK(t, err)
			r.minLifetime = format.ResumableFor(set)
		}
		r.maxLifetime = r.minLifetime + fl.period
		if s.pollInterval > 0 {
			// lighttpd loads each ticket key well before it encrypts with that key, and may accept tickets for longer
			// than other servers do. Only the expiry time in the key file limits how long.
			r.maxLifetime = set.Life + fl.period
		}
		w.records = append(w.records, r)
		w.stopped.Go(func() {
			for ctx.Err() == nil {
				if err := w.round(ctx, r); err != nil && ctx.Err() == nil {
					r.err = fmt.Errorf("%s: %w", s.name, err)
					return
				}
				time.Sleep(time.Second)
			}
		})
	}
	return w
}

// round checks once that the two TLS servers in r.pair accept each other's session tickets. It gets a new ticket from
// each server. It also presents each saved ticket that is due to the server that did not issue it.
func (w *watch) round(ctx context.Context, r *ticketHistory) error {
	for _, m := range w.fleet.machines {
		m.up.RLock()
		defer m.up.RUnlock()
	}
	for _, version := range []resumecheck.Kind{resumecheck.Ticket12, resumecheck.Ticket13} {
		var names [2]string
		for i, s := range r.pair {
			if err := s.Died(); err != nil {
				return err
			}
			x, err := resumecheck.NewSession(ctx, s.at, version)
			if isTransient(err) {
				continue
			} else if err != nil {
				return err
			}
			names[i] = string(x.KeyName())
			r.keys[names[i]] = true
			r.held = append(r.held, &heldTicket{Session: x, from: i, made: time.Now()})
		}
		if names[0] != "" && names[1] != "" {
			r.compare(names)
		}
	}
	ages := []time.Duration{0, r.minLifetime - slack - time.Second,
		r.maxLifetime + slack + r.pair[0].pollInterval + time.Second}
	var still []*heldTicket
	for _, x := range r.held {
		if time.Since(x.made) >= ages[x.tried] {
			at := time.Now()
			ok, err := resumecheck.Resumes(ctx, r.pair[1-x.from].at, x.Session)
			if err != nil && !isTransient(err) {
				return err
			} else if err == nil {
				r.tries = append(r.tries, attempt{x.from, x.made, at, ok})
				x.tried++
			}
		}
		if x.tried < len(ages) {
			still = append(still, x)
		}
	}
	r.held = still
	return nil
}

// compare takes a sample of the keys with which the two TLS servers encrypt tickets. If the keys differ, it starts or
// extends a mismatch.
func (r *ticketHistory) compare(keyNames [2]string) {
	if keyNames[0] == keyNames[1] || r.pair[0].noKeyName {
		return
	}
	now := time.Now()
	if last := len(r.differ) - 1; last >= 0 && r.differ[last].keyNames == keyNames {
		r.differ[last].to = now
		return
	}
	r.differ = append(r.differ, mismatch{keyNames: keyNames, from: now, to: now})
}

// isTransient reports whether err means that a server timed out or did not accept a connection, as happens while it
// reloads its configuration.
func isTransient(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, syscall.ECONNREFUSED) ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, io.EOF)
}

// freezeEvents records when the test suspended one machine's dc_client, which explains why some TLS tickets were
// rejected. The field missed holds the times of the two key rotations during the suspension. The field thawed is when
// the suspension ended.
type freezeEvents struct {
	missed [2]time.Time
	thawed time.Time
}

// recoveredAt returns the deadline for a TLS server to have the current ticket keys again, after the test has suspended
// and resumed the dc_client that supplies those keys.
func (e *freezeEvents) recoveredAt(r *ticketHistory) time.Time {
	return e.thawed.Add(2*slack + r.pair[0].pollInterval)
}

// wantResumed returns whether attempt x should have resumed its TLS session, or nil if either outcome is acceptable.
func (e *freezeEvents) wantResumed(r *ticketHistory, x attempt) *bool {
	yes, no := new(true), new(false)
	frozen := !e.thawed.IsZero()
	age := x.at.Sub(x.made)
	switch {
	case age > r.maxLifetime+slack+r.pair[0].pollInterval:
		if frozen && x.from == 0 && x.at.After(e.missed[0]) && x.at.Before(e.recoveredAt(r)) {
			// Either outcome is acceptable: the server may still have expired keys, because its dc_client was
			// suspended.
			return nil
		}
		return no
	case age > r.minLifetime-slack:
		return nil
	case frozen && x.from == 0 && x.made.After(e.missed[1].Add(-slack)) && x.at.Before(e.recoveredAt(r)):
		// Either outcome is acceptable: the server may still lack this ticket's key, because its dc_client was
		// suspended.
		return nil
	case frozen && x.from == 1 && x.made.After(e.missed[0].Add(-slack)) && x.made.Before(e.recoveredAt(r)) &&
		(x.at.After(e.missed[0].Add(r.minLifetime-slack)) || x.made.After(e.missed[1].Add(-slack))):
		// Either outcome is acceptable. The issuing server got no new keys while its dc_client was suspended. It may
		// have encrypted this ticket with an expired key, or with one that it generated itself.
		return nil
	}
	return yes
}

// verify stops the watch and checks its results:
//
//   - Each ticket was accepted during its key's lifetime, and rejected afterwards.
//   - The servers used more than half of the expected number of keys.
//   - The servers encrypted with different keys only briefly.
func (w *watch) verify(t *testing.T, e freezeEvents, rotations int) {
	t.Helper()
	w.stop()
	w.stopped.Wait()
	var table strings.Builder
	out := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	fmt.Fprintln(out, "\nserver\tkeys\tresumed\trefused\teither allowed\tlongest key mismatch\t")
	for _, r := range w.records {
		name := r.pair[0].name
		if r.err != nil {
			t.Error(r.err)
		}
		var resumed, refused, either int
		for _, x := range r.tries {
			want := e.wantResumed(r, x)
			switch {
			case want == nil:
				either++
			case *want != x.resumed:
				t.Errorf("%s: ticket from machine %d, issued %s, tried %s: unexpected resumed=%v", name, x.from+1,
					x.made.Format(time.TimeOnly), x.at.Format(time.TimeOnly), x.resumed)
			case x.resumed:
				resumed++
			default:
				refused++
			}
		}
		longest := r.longestMismatch(e)
		fmt.Fprintf(out, "%s\t%d\t%d\t%d\t%d\t%.1f s\t\n", name, len(r.keys), resumed, refused, either,
			longest.Seconds())
		if longest > w.fleet.period*2/3 {
			t.Errorf("%s: the servers encrypted with different keys for %v", name, longest)
		}
		// Each rotation creates a ticket key, but on a busy machine the test may miss some. Require it to have seen
		// only about half of them.
		if len(r.keys) <= rotations/2+1 || resumed == 0 && r.minLifetime > 0 {
			t.Errorf("%s: too few keys (%d) or resumed tickets (%d)", name, len(r.keys), resumed)
		}
	}
	out.Flush()
	t.Log(table.String())
}

// longestMismatch returns the longest period in which the two TLS servers encrypted tickets with different keys. It
// ignores periods during which a dc_client was suspended.
func (r *ticketHistory) longestMismatch(e freezeEvents) (d time.Duration) {
	for _, s := range r.differ {
		if e.thawed.IsZero() || s.to.Before(e.missed[0]) || s.from.After(e.recoveredAt(r)) {
			d = max(d, s.to.Sub(s.from))
		}
	}
	return d
}

package interop

import (
	"bytes"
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

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/internal/tls/resumecheck"
	"github.com/distcache/distcache/internal/tls/tickets"
)

// A watch has all servers of a fleet make tickets each second, and tries each ticket at the other machine's server of
// the same kind: at once, shortly before a server may forget its key, and when it must have.
type watch struct {
	fleet   *fleet
	records []*ticketHistory
	stop    context.CancelFunc
	stopped sync.WaitGroup
}

// A record is what became of the tickets of one kind of server.
type ticketHistory struct {
	pair        [2]*tlsServer
	minLifetime time.Duration // a ticket resumes for so long at least
	maxLifetime time.Duration // and for so long at most

	err    error // why the watch has ended before its time
	keys   map[string]bool
	held   []*heldTicket
	tries  []attempt
	differ []span // when the two sealed with different keys
}

// A held ticket is one that a client has.
type heldTicket struct {
	*resumecheck.Session
	from  int // the machine whose server made it
	made  time.Time
	tried int
}

type attempt struct {
	from     int
	made, at time.Time
	resumed  bool
}

type span struct{ from, to time.Time }

// slack is how late a busy machine may do what is due.
const slack = 4 * time.Second

func (fl *fleet) watch(t *testing.T) *watch {
	t.Helper()
	w := &watch{fleet: fl}
	ctx, stop := context.WithCancel(t.Context())
	w.stop = stop
	set := &tickets.Set{Every: fl.period, Life: 2 * fl.period}
	for i, s := range fl.machines[0].servers {
		r := &ticketHistory{pair: [2]*tlsServer{s, fl.machines[1].servers[i]}, keys: map[string]bool{}, minLifetime: set.Life}
		if s.format != "" {
			format, err := tickets.FindFormat(s.format)
			testutil.OK(t, err)
			r.minLifetime = format.ResumableFor(set)
		}
		r.maxLifetime = r.minLifetime + fl.period
		if s.pollInterval > 0 {
			// lighttpd takes the next key well before it encrypts, so its three keys last for longer than holds says:
			// until the time in the file at most.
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

// round makes tickets, and tries those that are due.
func (w *watch) round(ctx context.Context, r *ticketHistory) error {
	for _, m := range w.fleet.machines {
		m.up.RLock()
		defer m.up.RUnlock()
	}
	for _, version := range []resumecheck.Kind{resumecheck.Ticket12, resumecheck.Ticket13} {
		var names [2][]byte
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
			names[i] = x.KeyName()
			r.keys[string(names[i])] = true
			r.held = append(r.held, &heldTicket{Session: x, from: i, made: time.Now()})
		}
		if names[0] != nil && names[1] != nil {
			r.compare(bytes.Equal(names[0], names[1]))
		}
	}
	ages := []time.Duration{0, r.minLifetime - slack - time.Second, r.maxLifetime + slack + r.pair[0].pollInterval + time.Second}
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

// compare notes whether both servers seal with one key now.
func (r *ticketHistory) compare(same bool) {
	now := time.Now()
	last := len(r.differ) - 1
	going := last >= 0 && r.differ[last].to.IsZero()
	switch {
	case same && going:
		r.differ[last].to = now
	case !same && !going && !r.pair[0].noKeyName:
		r.differ = append(r.differ, span{from: now})
	}
}

// busy tells whether a server did not take a connection, as while it reads its files anew, or was too slow.
func isTransient(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, syscall.ECONNREFUSED) ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, io.EOF)
}

// Events are the times that explain why a ticket is refused. The second machine's dc_client was frozen when the keys
// changed twice, which its servers did not learn.
type freezeEvents struct {
	missed [2]time.Time
	thawed time.Time
}

// back is when the second machine knows all keys again.
func (e *freezeEvents) recoveredAt(r *ticketHistory) time.Time {
	return e.thawed.Add(2*slack + r.pair[0].pollInterval)
}

// wants tells whether a ticket had to be resumed. It is nil if either may be.
func (e *freezeEvents) wantResumed(r *ticketHistory, x attempt) *bool {
	yes, no := new(true), new(false)
	frozen := !e.thawed.IsZero()
	age := x.at.Sub(x.made)
	switch {
	case age > r.maxLifetime+slack+r.pair[0].pollInterval:
		if frozen && x.from == 0 && x.at.After(e.missed[0]) && x.at.Before(e.recoveredAt(r)) {
			return nil // the second machine still has keys whose time is over
		}
		return no
	case age > r.minLifetime-slack:
		return nil
	case frozen && x.from == 0 && x.made.After(e.missed[1].Add(-slack)) && x.at.Before(e.recoveredAt(r)):
		return nil // the second machine can't know the key
	case frozen && x.from == 1 && x.made.After(e.missed[0].Add(-slack)) && x.made.Before(e.recoveredAt(r)) &&
		(x.at.After(e.missed[0].Add(r.minLifetime-slack)) || x.made.After(e.missed[1].Add(-slack))):
		return nil // the second machine sealed with a key whose time is over, or with one of its own
	}
	return yes
}

// judge ends the watch. Each ticket must have been resumed while its key was to be known, and not later. The servers
// must have had new keys, as there were so many, and both the same but for moments.
func (w *watch) verify(t *testing.T, e freezeEvents, rotations int) {
	t.Helper()
	w.stop()
	w.stopped.Wait()
	var table strings.Builder
	out := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	fmt.Fprintln(out, "\nserver\tkeys\tresumed\trefused\tmay be either\ttwo keys at most for\t")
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
				t.Errorf("%s: a ticket of machine %d, made at %s, at %s: resumed %v", name, x.from+1,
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
			t.Errorf("%s: the servers sealed with different keys for %v", name, longest)
		}
		// On a busy machine some keys encrypt no ticket of ours.
		if len(r.keys) <= rotations/2+1 || resumed == 0 && r.minLifetime > 0 {
			t.Errorf("%s: %d keys, %d tickets resumed", name, len(r.keys), resumed)
		}
	}
	out.Flush()
	t.Log(table.String())
}

// longest is for how long the two servers sealed with different keys, but for while one could not know better.
func (r *ticketHistory) longestMismatch(e freezeEvents) (d time.Duration) {
	for _, s := range r.differ {
		if s.to.IsZero() {
			s.to = time.Now()
		}
		if e.thawed.IsZero() || s.to.Before(e.missed[0]) || s.from.After(e.recoveredAt(r)) {
			d = max(d, s.to.Sub(s.from))
		}
	}
	return d
}

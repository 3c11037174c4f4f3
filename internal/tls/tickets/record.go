package tickets

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// The keys of the records.
const (
	setPrefix    = store.OwnPrefix + "tickets\x00"
	reportPrefix = store.OwnPrefix + "ticket-agent\x00"
)

var (
	// ErrNoSet says that there is no set of a name.
	ErrNoSet = errors.New("there is no such set of ticket keys")
	// ErrExists says that there is one already.
	ErrExists = errors.New("there is a set of ticket keys of that name")
)

var nameForm = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)

// CheckName refuses names that a set can't have.
func CheckName(name string) error {
	if !nameForm.MatchString(name) {
		return fmt.Errorf("the name of a set of ticket keys is 1 to 64 letters, digits, dots, dashes and "+
			"underscores, not %q",
			name)
	}
	return nil
}

func setKey(name string) []byte { return []byte(setPrefix + name) }

// Load reads a set; ErrNoSet if there is none, or it was deleted. The version changes with the set.
func Load(ctx context.Context, s store.Records, name string) (*Set, uint64, error) {
	r, err := s.Load(ctx, setKey(name), true)
	if errors.Is(err, wire.NotOK) {
		return nil, 0, ErrNoSet
	} else if err != nil {
		return nil, 0, err
	}
	set, err := decode(r.Value)
	if err == nil && set == nil {
		err = ErrNoSet
	}
	return set, r.Version, err
}

// errUnchanged ends a change that changes nothing.
var errUnchanged = errors.New("nothing to change")

// Change replaces a set by what change makes of it, which is called again when somebody else was quicker. The old set
// is nil if there is none; deleted tells whether there was one.
func Change(ctx context.Context, s store.Records, name string,
	change func(old *Set, deleted bool) (*Set, error)) (set *Set, err error) {
	_, err = store.Update(ctx, s, setKey(name), func(r *wire.Record) (*wire.Record, error) {
		var old *Set
		if r != nil {
			var err error
			if old, err = decode(r.Value); err != nil {
				return nil, err
			}
		}
		next, err := change(old, r != nil && old == nil)
		switch {
		case err != nil:
			return nil, err
		case next == old:
			set = old
			return nil, errUnchanged
		}
		set = next
		return &wire.Record{Value: next.encode()}, nil
	})
	if err == errUnchanged {
		err = nil
	}
	return set, err
}

// Create makes a new set.
func Create(ctx context.Context, s store.Records, name string, every, life time.Duration) (*Set, error) {
	if err := errors.Join(CheckName(name), CheckTimes(every, life)); err != nil {
		return nil, err
	}
	return Change(ctx, s, name, func(old *Set, _ bool) (*Set, error) {
		if old != nil {
			return nil, ErrExists
		}
		return NewSet(every, life, time.Now()), nil
	})
}

// Rotate has the next key encrypt as soon as all agents can have it. With dropOld there are new keys at once instead,
// and no ticket resumes that was made before.
func Rotate(ctx context.Context, s store.Records, name string, dropOld bool) (*Set, error) {
	return Change(ctx, s, name, func(old *Set, _ bool) (*Set, error) {
		switch {
		case old == nil:
			return nil, ErrNoSet
		case dropOld:
			return old.Renew(time.Now()), nil
		}
		return old.RotateEarly(time.Now()), nil
	})
}

// tombstoneTTL is how long it is remembered that a set was deleted. Agents create a set again that is only missing,
// so that the restore of an older backup does not end the resumption of a fleet permanently.
const tombstoneTTL = 30 * 24 * time.Hour

// Delete deletes a set. Agents give their servers random keys of their own from then on.
func Delete(ctx context.Context, s store.Records, name string) error {
	_, err := store.Update(ctx, s, setKey(name), func(r *wire.Record) (*wire.Record, error) {
		if r == nil {
			return nil, ErrNoSet
		}
		if set, err := decode(r.Value); err == nil && set == nil {
			return nil, ErrNoSet
		} // whatever can't be read may go
		return &wire.Record{Value: (&Set{}).encode(), Timeout: tombstoneTTL}, nil
	})
	return err
}

// A Report is what an agent says of a set's files on its machine.
type Report struct {
	Host  string    `json:"host"`
	At    time.Time `json:"at"`
	Files []Status  `json:"files"`
}

// encode gives the value of a report's record.
func (r *Report) encode() []byte {
	b, err := json.Marshal(r)
	if err != nil {
		panic(err) // it has texts and times only
	}
	return b
}

// A Lister is a store whose records can be listed by the beginning of their keys.
type Lister interface {
	store.Records
	// RecordKeys gives the keys that begin with a prefix, in no order and at most so many.
	RecordKeys(ctx context.Context, prefix []byte, most int) ([][]byte, error)
}

// MaxReports is the most agents that [Reports] tells of.
const MaxReports = 10_000

// Names are the names of all sets, in no order.
func Names(ctx context.Context, s Lister) (names []string, err error) {
	keys, err := s.RecordKeys(ctx, []byte(setPrefix), 1000)
	for _, key := range keys {
		names = append(names, string(key[len(setPrefix):]))
	}
	return names, err
}

// Reports are what the agents that follow a set have said within the last minutes.
func Reports(ctx context.Context, s Lister, name string) (reports []Report, err error) {
	keys, err := s.RecordKeys(ctx, []byte(reportPrefix+name+"\x00"), MaxReports)
	if err != nil {
		return nil, err
	}
	for _, key := range keys {
		r, err := s.Load(ctx, key, true)
		if errors.Is(err, wire.NotOK) {
			continue
		} else if err != nil {
			return nil, err
		}
		var one Report
		if json.Unmarshal(r.Value, &one) == nil {
			reports = append(reports, one)
		}
	}
	return reports, nil
}

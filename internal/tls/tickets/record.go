package tickets

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// These prefixes start the store keys of two kinds of record: sets of TLS ticket keys, and the status reports of the
// agents that distribute those keys.
const (
	setPrefix    = internalkey.TicketsPrefix
	reportPrefix = internalkey.TicketReportsPrefix
)

var (
	// ErrNoSet is returned when no key set has the given name.
	ErrNoSet = errors.New("there is no such set of ticket keys")
	// ErrExists is returned when a key set with the given name already exists.
	ErrExists = errors.New("a set of ticket keys with that name already exists")
)

var nameForm = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)

// CheckName returns an error if name is not a valid name for a key set.
func CheckName(name string) error {
	if !nameForm.MatchString(name) {
		return fmt.Errorf("the name of a set of ticket keys must be 1 to 64 letters, digits, dots, dashes and "+
			"underscores, not %q",
			name)
	}
	return nil
}

func setKey(name string) []byte { return []byte(setPrefix + name) }

// Load returns the named key set and the version of its record, which changes whenever the set does. It returns
// ErrNoSet if the set does not exist or was deleted.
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

// errUnchanged is returned by the update callback in the function Change to skip the write when the key set has not
// changed.
var errUnchanged = errors.New("nothing to change")

// Change atomically updates the named set of ticket keys, and returns the new set. The callback computes the new set
// from the old set, and is called again if another writer interferes. If the set does not exist, the callback gets nil,
// and its boolean argument says whether the set was explicitly deleted.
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

// Create stores a new set of ticket keys. The parameter "every" is the key rotation interval, and "life" is the ticket
// lifetime. Create returns ErrExists if the name is taken.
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

// Rotate switches the named set of ticket keys to its next key ahead of schedule, as soon as all machines have had time
// to fetch that key. If dropOld is set, Rotate instead replaces all keys immediately, which invalidates every existing
// ticket.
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

// tombstoneTTL is how long the cluster keeps the marker that says that a set of ticket keys was deleted on purpose. If
// a set is missing without that marker, for example after restoring an older backup, the machines that use the set
// recreate it.
const tombstoneTTL = 30 * 24 * time.Hour

// Delete replaces the named key set with a tombstone. Agents then give their servers random local keys.
func Delete(ctx context.Context, s store.Records, name string) error {
	// Continue after any other error, so that a set that is corrupt or cannot be decrypted can be deleted.
	if _, _, err := Load(ctx, s, name); errors.Is(err, ErrNoSet) {
		return err
	}
	tombstone := wire.Record{Value: (&Set{}).encode(), Timeout: tombstoneTTL}
	_, err := s.Put(ctx, setKey(name), tombstone, wire.Condition{If: wire.IfPresent})
	if errors.Is(err, wire.NotOK) {
		return ErrNoSet
	}
	return err
}

// A Report is an agent's status report on the key files of one key set on its machine.
type Report struct {
	Host  string    `json:"host"`
	At    time.Time `json:"at"`
	Files []Status  `json:"files"`
}

// encode returns the report as JSON, the form in which it is stored.
func (r *Report) encode() []byte {
	b, err := json.Marshal(r)
	if err != nil {
		panic(err) // unreachable: a Report can always be marshaled
	}
	return b
}

// A Lister is a record store that can also list keys by prefix.
type Lister interface {
	store.Records
	// RecordKeys returns the keys that begin with prefix, in no particular order. The last argument limits their
	// number.
	RecordKeys(ctx context.Context, prefix []byte, most int) ([][]byte, error)
}

// MaxReports is the maximum number of agent reports that [Reports] returns.
const MaxReports = 10_000

// Names returns the names of up to 1000 key sets, including recently deleted sets, in no particular order.
func Names(ctx context.Context, s Lister) (names []string, err error) {
	keys, err := s.RecordKeys(ctx, []byte(setPrefix), 1000)
	for _, key := range keys {
		names = append(names, string(key[len(setPrefix):]))
	}
	return names, err
}

// Reports returns the status reports that agents have published for the named key set within the last 15 minutes.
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

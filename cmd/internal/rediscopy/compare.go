package rediscopy

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/distcache/distcache/wire"
)

const (
	// ttlTolerance is how far the expiry times of a key may be apart. A copied key expires later than its original by
	// the time that its write took.
	ttlTolerance = 5 * time.Second
	// All TTLs above maxComparedTTL count as equal. distcache reduces a longer TTL to wire.MaxRecordTimeout, and
	// counts down from there.
	maxComparedTTL = wire.MaxRecordTimeout - 365*24*time.Hour
)

// These are the differences that Compare reports.
const (
	errMissing      = refusal("missing in the target")
	errOnlyInTarget = refusal("only in the target")
	errOtherValue   = refusal("the value differs")
	errOtherTTL     = refusal("the TTL differs")
)

// Compare checks that both servers have the same keys, with the same values, TTLs and client flags, and that the target
// has the source's function libraries. Differences are problems in the report. An error means that Compare stopped
// early.
func (j *Job) Compare() (Report, error) {
	var report Report
	if err := j.Check(); err != nil {
		return report, err
	}
	report.FlagsUnchecked = !j.comparesFlags()
	err := j.forEachBatch(j.Source, &report, func(place string, keys []reply) error {
		report.Keys += len(keys)
		return j.compareBatch(&report, place, keys)
	})
	if err != nil {
		return report, err
	}
	err = j.forEachBatch(j.Target, &report, func(place string, keys []reply) error {
		extra, err := j.missingInSource(keys)
		if err != nil {
			return err
		}
		return j.compareBatch(&report, place, extra)
	})
	if err != nil {
		return report, err
	}
	if err := j.compareLibraries(&report); err != nil {
		return report, err
	}
	return report, j.recheckSource()
}

// missingInSource returns those of keys that the job covers, and that the source does not have.
func (j *Job) missingInSource(keys []reply) ([]reply, error) {
	var commands []command
	for _, key := range keys {
		commands = append(commands, command{"EXISTS", key.text})
	}
	replies, err := j.Source.pipeline(commands)
	var missing []reply
	for i, r := range replies {
		switch {
		case j.Shard && isRefusal(r.err, "MOVED"): // The key belongs to another shard.
		case r.err != nil:
			return nil, fmt.Errorf("%s refused EXISTS: %w", j.Source.name, r.err)
		case r.text != "1":
			missing = append(missing, keys[i])
		}
	}
	return missing, err
}

func (j *Job) compareBatch(report *Report, place string, keys []reply) error {
	originals, err := j.Source.dumps(keys)
	if err != nil {
		return err
	}
	copies, err := j.Target.dumps(keys)
	if err != nil {
		return err
	}
	for i, original := range originals {
		difference := j.compareKey(original, copies[i])
		if err := report.note(place, original.key, difference); err != nil {
			return err
		}
	}
	return nil
}

// compareKey returns a refusal if original and copied differ.
func (j *Job) compareKey(original, copied dump) error {
	if err := cmp.Or(original.err, copied.err); err != nil {
		return err
	}
	if err := compareExpiry(original, copied); err != nil {
		return err
	}
	if !original.exists || !copied.exists {
		return nil // The key has expired on one server, and is about to expire on the other.
	}
	if err := j.compareFlags(original, copied); err != nil {
		return err
	}
	same, err := sameDumps(original, copied)
	if same || err != nil {
		return err
	}
	err = j.compareElements(original.key)
	expiredMeanwhile := original.hasExpired() || copied.hasExpired()
	if expiredMeanwhile && errors.As(err, new(refusal)) {
		return nil
	}
	return err
}

// compareExpiry returns a refusal if a key lives longer on one server than on the other.
func compareExpiry(original, copied dump) error {
	switch {
	case !outlives(original, copied) && !outlives(copied, original):
		return nil
	case !copied.exists:
		return errMissing
	case !original.exists:
		return errOnlyInTarget
	}
	return errOtherTTL
}

// outlives reports whether a certainly expires more than ttlTolerance after b.
func outlives(a, b dump) bool {
	switch {
	case !a.exists, b.expiry.IsZero():
		return false
	case a.expiry.IsZero():
		return true
	case time.Until(b.expiry) > maxComparedTTL:
		return false
	}
	return a.expiry.Sub(b.expiry) > ttlTolerance+a.uncertainty+b.uncertainty
}

// sameDumps reports whether the dumps prove that two values are equal. Equal collections can have different dumps, for
// example if their elements are in a different order.
func sameDumps(original, copied dump) (bool, error) {
	if original.payload == "" {
		return false, nil
	}
	kind, value, err := original.decode()
	if err != nil || copied.payload == "" {
		return false, err
	}
	copiedKind, copiedValue, err := copied.decode()
	if err != nil {
		return false, err
	}
	return kind == copiedKind && bytes.Equal(value, copiedValue), nil
}

func (j *Job) compareElements(key string) error {
	original, err := j.Source.elementDigests(key)
	if err != nil {
		return err
	}
	copied, err := j.Target.elementDigests(key)
	if err != nil {
		return err
	}
	if !maps.Equal(original, copied) {
		return errOtherValue
	}
	return nil
}

// elementDigests returns a set with one digest per element of key.
func (c *Conn) elementDigests(key string) (map[[sha256.Size]byte]bool, error) {
	digests := make(map[[sha256.Size]byte]bool)
	err := c.elements(key, func(elements []element) error {
		for _, e := range elements {
			text := fmt.Append(nil, e.name, e.index)
			for _, arg := range e.args {
				text = fmt.Appendf(text, " %d:%s", len(arg), arg)
			}
			digests[sha256.Sum256(text)] = true
		}
		return nil
	})
	return digests, err
}

func (j *Job) compareLibraries(report *Report) error {
	originals, err := j.libraries(j.Source)
	if err != nil || len(originals) == 0 {
		return err
	}
	copies, err := j.libraries(j.Target)
	if err != nil {
		return err
	}
	for name, code := range originals {
		var difference error
		switch {
		case copies[name] == "":
			difference = errMissing
		case copies[name] != code:
			difference = errOtherValue
		}
		if err := report.note(functionsPlace, name, difference); err != nil {
			return err
		}
	}
	return nil
}

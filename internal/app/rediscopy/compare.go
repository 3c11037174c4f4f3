package rediscopy

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"time"
)

// ttlTolerance is how far the expiry times of a key may be apart. A copied key expires later than its original by the
// time that its write took.
const ttlTolerance = 5 * time.Second

// These are the differences that Compare reports.
const (
	errMissing      = refusal("missing in the target")
	errOnlyInTarget = refusal("only in the target")
	errOtherValue   = refusal("the value differs")
	errOtherTTL     = refusal("the TTL differs")
)

// Compare checks that both servers have the same keys, with the same values and TTLs, and that the target has the
// source's function libraries. Differences are problems in the report. An error means that Compare stopped early.
func (j *Job) Compare() (Report, error) {
	var report Report
	err := j.forEachBatch(j.Source, &report, func(place string, keys []reply) error {
		report.Keys += len(keys)
		return j.compareBatch(&report, place, keys)
	})
	if err != nil {
		return report, err
	}
	err = j.forEachBatch(j.Target, &report, func(place string, keys []reply) error {
		extra, err := j.Source.missingKeys(keys)
		if err != nil {
			return err
		}
		return j.compareBatch(&report, place, extra)
	})
	if err != nil {
		return report, err
	}
	err = j.compareLibraries(&report)
	return report, err
}

// missingKeys returns those of keys that the server does not have.
func (c *Conn) missingKeys(keys []reply) ([]reply, error) {
	var commands []command
	for _, key := range keys {
		commands = append(commands, command{"EXISTS", key.text})
	}
	replies, err := c.doAll(commands)
	var missing []reply
	for i, r := range replies {
		if r.text != "1" {
			missing = append(missing, keys[i])
		}
	}
	return missing, err
}

func (j *Job) compareBatch(report *Report, place string, keys []reply) error {
	start := time.Now()
	originals, err := j.Source.dumps(keys)
	if err != nil {
		return err
	}
	copies, err := j.Target.dumps(keys)
	if err != nil {
		return err
	}
	tolerance := ttlTolerance + time.Since(start) // The servers read each TTL at some point since start.
	for i, original := range originals {
		difference := j.compareKey(original, copies[i], tolerance)
		if err := report.note(place, original.key, difference); err != nil {
			return err
		}
	}
	return nil
}

// compareKey returns a refusal if original and copied differ.
func (j *Job) compareKey(original, copied dump, tolerance time.Duration) error {
	if err := cmp.Or(original.err, copied.err); err != nil {
		return err
	}
	if original.expiry.Sub(copied.expiry).Abs() > tolerance {
		switch {
		case !copied.exists:
			return errMissing
		case !original.exists:
			return errOnlyInTarget
		}
		return errOtherTTL
	}
	if !original.exists || !copied.exists {
		return nil // The key has expired on one server, and is about to expire on the other.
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

package rediscopy

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/distcache/distcache/wire"
)

const (
	// maxRestoreBytes is the size of the largest collection that is copied with one RESTORE. It leaves a margin to the
	// 4 MiB that distcache commits at once.
	maxRestoreBytes = 2 << 20
	// maxWriteDelay is how long the writes of a batch may take before their TTLs are corrected.
	maxWriteDelay = time.Second
	// partialKey holds a large collection until it is complete, so that a failed copy never leaves half a queue under
	// the queue's name.
	partialKey = "dc_admin:partial-copy"
)

// ErrNotEmpty is returned by CheckEmpty.
var ErrNotEmpty = errors.New("the target already has keys")

// CheckEmpty returns ErrNotEmpty if the target has keys in one of the job's databases.
func (j *Job) CheckEmpty() error {
	used, err := j.usedDatabases(j.Target)
	if len(used) > 0 {
		return fmt.Errorf("%w in database %d", ErrNotEmpty, j.databaseOn(j.Target, used[0]))
	}
	return err
}

// Copy copies the source's keys with their TTLs and client flags, and replaces the target's keys of the same names. It
// only reads from the source. Keys that cannot be copied are problems in the report. An error means that Copy stopped
// early.
//
// The target may evict keys that it has accepted, so call Compare to check that the copy is complete.
func (j *Job) Copy() (Report, error) {
	var report Report
	if err := j.Check(); err != nil {
		return report, err
	}
	if err := j.checkSourceShowsFlags(); err != nil {
		return report, err
	}
	if err := j.checkSeparate(); err != nil {
		return report, err
	}
	if err := j.warnOfMissingCommands(); err != nil {
		return report, err
	}
	libraries, err := j.libraries(j.Source)
	if err != nil {
		return report, err
	}
	for name, code := range libraries {
		_, err := j.Target.do("FUNCTION", "LOAD", "REPLACE", code)
		if err := report.note(functionsPlace, name, err); err != nil {
			return report, err
		}
	}
	err = j.forEachBatch(j.Source, &report, func(place string, keys []reply) error {
		report.Keys += len(keys)
		return j.copyBatch(&report, place, keys)
	})
	if err != nil {
		return report, err
	}
	return report, j.recheckSource()
}

func (j *Job) copyBatch(report *Report, place string, keys []reply) error {
	dumps, err := j.Source.dumps(keys)
	if err != nil {
		return err
	}
	start := time.Now()
	var writes []command
	var small, large []dump
	for _, d := range dumps {
		if d.hasExpired() {
			continue
		}
		write, err := j.writeCommand(d)
		switch {
		case err != nil:
			if err := report.note(place, d.key, err); err != nil {
				return err
			}
		case write == nil:
			large = append(large, d)
		default:
			small = append(small, d)
			writes = append(writes, write)
		}
	}
	stored, err := j.write(report, place, small, writes)
	if err != nil {
		return err
	}
	if time.Since(start) > maxWriteDelay {
		if err := j.correctTTLs(report, place, stored); err != nil {
			return err
		}
	}
	for _, d := range large {
		if err := report.note(place, d.key, j.copyLarge(d)); err != nil {
			return err
		}
	}
	return nil
}

// write sends one command per dump to the target, and returns the dumps whose command has succeeded.
func (j *Job) write(report *Report, place string, dumps []dump, commands []command) ([]dump, error) {
	replies, err := j.Target.pipeline(commands)
	if err != nil {
		return nil, err
	}
	var succeeded []dump
	for i, r := range replies {
		if err := report.note(place, dumps[i].key, r.err); err != nil {
			return nil, err
		}
		if r.err == nil {
			succeeded = append(succeeded, dumps[i])
		}
	}
	return succeeded, nil
}

// correctTTLs sets the TTLs of stored keys again. A TTL counts from the moment when the target executes the write, so
// the time that the values took to get there has extended it. Absolute times would depend on the target's clock.
func (j *Job) correctTTLs(report *Report, place string, stored []dump) error {
	var expiring []dump
	var commands []command
	for _, d := range stored {
		if !d.expiry.IsZero() {
			expiring = append(expiring, d)
			commands = append(commands, command{"PEXPIRE", d.key, d.remainingTTL()})
		}
	}
	_, err := j.write(report, place, expiring, commands)
	return err
}

// writeCommand returns the command that stores d, or nil if d is a collection that is too large for one command.
func (j *Job) writeCommand(d dump) (command, error) {
	if d.payload == "" {
		return nil, d.err
	}
	kind, value, err := d.decode()
	switch {
	case err != nil:
		return nil, err
	case kind != wire.TypeString && max(len(value), len(d.payload)) > maxRestoreBytes:
		return nil, nil
	case kind != wire.TypeString:
		return command{"RESTORE", d.key, d.remainingTTL(), d.payload, "REPLACE"}, nil
	case d.flags != "" && j.Target.flags != flagsShown:
		return nil, errNoFlags
	case d.flags != "":
		return command{"DC.SET", d.key, d.remainingTTL(), string(value), d.flags}, nil
	case d.expiry.IsZero():
		return command{"SET", d.key, string(value)}, nil
	}
	return command{"SET", d.key, string(value), "PX", d.remainingTTL()}, nil
}

// copyLarge builds a collection element by element in partialKey, and then renames it.
func (j *Job) copyLarge(d dump) error {
	if err := j.deletePartial(); err != nil {
		return err
	}
	err := j.Source.elements(d.key, j.addToPartial)
	switch {
	case err != nil && !errors.As(err, new(refusal)):
		return err
	case d.hasExpired():
		return j.deletePartial()
	case err != nil:
		return cmp.Or(j.deletePartial(), err)
	}
	finish := []command{{"RENAME", partialKey, d.key}}
	if !d.expiry.IsZero() {
		finish = append(finish, command{"PEXPIRE", d.key, d.remainingTTL()})
	}
	_, err = j.Target.doAll(finish)
	return err
}

func (j *Job) addToPartial(elements []element) error {
	var writes []command
	for _, e := range elements {
		writes = append(writes, e.command(partialKey))
	}
	_, err := j.Target.doAll(writes)
	return err
}

func (j *Job) deletePartial() error {
	_, err := j.Target.do("DEL", partialKey)
	return err
}

package rediscopy

import (
	"errors"
	"fmt"
	"slices"
)

const (
	maxExamples = 10   // per Problem
	maxProblems = 1000 // per Report
)

// A Report is the result of a copy or a comparison. The operation has succeeded if there are no problems.
type Report struct {
	Keys     int // the number of keys that were read from the source
	Problems []Problem
	// FlagsUnchecked is set by Compare if a server may have memcached's client flags, but does not show them.
	FlagsUnchecked bool
}

// A Problem describes the keys of one database, or the function libraries, that have failed for the same reason.
type Problem struct {
	Place    string // such as "database 2" or "functions"
	Reason   string
	Count    int
	Examples []string // the first few keys, which may be secret
}

// note records err as a problem of key if err is a refusal. It returns any other error, which must end the job.
func (r *Report) note(place, key string, err error) error {
	reason, ok := errors.AsType[refusal](err)
	if !ok {
		return err
	}
	i := slices.IndexFunc(r.Problems, func(p Problem) bool { return p.Place == place && p.Reason == string(reason) })
	if i < 0 {
		if len(r.Problems) == maxProblems {
			return fmt.Errorf("too many different problems, such as: %s", reason)
		}
		i = len(r.Problems)
		r.Problems = append(r.Problems, Problem{Place: place, Reason: string(reason)})
	}
	problem := &r.Problems[i]
	problem.Count++
	if len(problem.Examples) < maxExamples {
		problem.Examples = append(problem.Examples, key)
	}
	return nil
}

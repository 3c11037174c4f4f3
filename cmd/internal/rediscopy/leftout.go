package rediscopy

import (
	"errors"
	"slices"
	"strconv"
	"strings"
)

// LeftOut describes the data of a source that a job does not cover. The zero value means that the job covers all.
type LeftOut struct {
	Databases   []int `json:"databases,omitempty"`          // the other databases that have keys
	Libraries   int   `json:"function_libraries,omitempty"` // the number of function libraries
	OtherShards bool  `json:"other_shards,omitempty"`
	// DatabasesUnknown and LibrariesUnknown are set if the source has refused to say whether it has such data.
	DatabasesUnknown bool `json:"databases_unknown,omitempty"`
	LibrariesUnknown bool `json:"function_libraries_unknown,omitempty"`
}

// LeftOut returns what the job did not cover when Check ran.
func (j *Job) LeftOut() LeftOut { return j.leftOut }

// findLeftOut returns what the job does not cover. source is the source's reply to INFO. It takes the databases from
// that reply, because trying each one would stop at the first database that the user may not select.
func (j *Job) findLeftOut(source info) (LeftOut, error) {
	l := LeftOut{OtherShards: j.Shard}
	if j.Databases == nil {
		return l, nil
	}
	l.DatabasesUnknown = len(source) == 0
	for field := range source {
		number, isDatabase := strings.CutPrefix(field, "db")
		db, err := strconv.Atoi(number)
		if isDatabase && err == nil && !slices.Contains(j.Databases, db) {
			l.Databases = append(l.Databases, db)
		}
	}
	slices.Sort(l.Databases)
	libraries, err := j.Source.libraries()
	l.Libraries = len(libraries)
	if errors.As(err, new(refusal)) {
		l.LibrariesUnknown, err = true, nil
	}
	return l, err
}

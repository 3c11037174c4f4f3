package loadgen

import (
	"errors"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
)

// An Outcome says whether a request got a response, was never sent, or may or may not have been executed.
type Outcome int

const (
	Responded Outcome = iota
	NeverSent
	Unknown
)

// OutcomeOf classifies a request by its error. Any status from the server is a definite response, except Disconnected,
// which means that the server does not know whether the request was executed.
func OutcomeOf(err error) Outcome {
	var status wire.Status
	switch {
	case err == nil, errors.As(err, &status) && status != wire.Disconnected:
		return Responded
	case errors.Is(err, client.ErrNotSent):
		return NeverSent
	}
	return Unknown
}

// ResponseName returns a short name for the protocol status or the kind of failure that err represents. It returns "OK"
// if err is nil.
func ResponseName(err error) string {
	if err == nil {
		return wire.OK.Name()
	}
	return ErrorKind(err)
}

// ErrorKind returns a short description of err, which serves as its key in a map of error counts.
func ErrorKind(err error) string {
	var status wire.Status
	switch {
	case errors.As(err, &status):
		return status.Name()
	case errors.Is(err, wire.ErrCorrupt):
		return "corrupt answer"
	case errors.Is(err, client.ErrTimeout):
		return "no answer in time"
	case errors.Is(err, client.ErrLost):
		return "connection lost"
	case errors.Is(err, client.ErrNotSent):
		return "not sent"
	}
	return err.Error()
}

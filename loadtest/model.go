package loadtest

import (
	"errors"
	"fmt"
	"time"

	"github.com/distcache/distcache/internal/loadgen"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A model is the expected state of one session or record. Only the worker that owns the model accesses that session or
// record.
type model struct {
	id       []byte
	present  bool // present is true if the session or record existed after the last response.
	noExpiry bool // noExpiry is true if the session or record never expires.
	// The field record holds the content that was most recently stored, even after a deletion. For a session, only
	// record.Value is used.
	record wire.Record
	number uint64 // number is the sequence number of the operation that stored the item.
	// earliestExpiry is the earliest time at which the item can expire: when its write was sent, plus its timeout.
	earliestExpiry time.Time
	// latestExpiry is the latest time at which the entry can expire: the time its write was acknowledged, plus its TTL.
	latestExpiry time.Time
}

// An exchange is a request and its response, with the times when they were sent and received.
type exchange struct {
	number         uint64
	sent, received time.Time
	*store.Request
	result  store.Result
	timeout time.Duration // timeout is the TTL of a write request, raised to the server's minimum TTL if necessary.
	margin  time.Duration
}

// A WrongAnswer is the error that [RunBarrage] returns when a response is wrong or missing.
type WrongAnswer struct {
	Number        uint64 // Number is the operation's sequence number, starting at 1.
	Worker        int
	Op            wire.Op
	ID            string // ID holds the first bytes of the session ID or of the Redis or memcached key, in hex.
	Expected, Got string
	Err           error // Err is the error that the store returned, if any.
	Outlived      bool  // Outlived is set if the session still existed after its timeout.
	Refused       bool  // Refused is set if the server refused a valid write, for example because its disk is full.
}

// Error describes the operation and what was wrong with its response.
func (w *WrongAnswer) Error() string {
	what := "session"
	if w.Op.Class() == wire.ClassState {
		what = "record"
	}
	var status wire.Status
	if w.Err != nil && !errors.As(w.Err, &status) {
		return fmt.Sprintf("no response to operation %d, %s of %s %s (worker %d): %v",
			w.Number, w.Op, what, w.ID, w.Worker, w.Err)
	}
	if w.Refused {
		return fmt.Sprintf("operation %d, %s of %s %s (worker %d), was refused: the server is not accepting writes",
			w.Number, w.Op, what, w.ID, w.Worker)
	}
	return fmt.Sprintf("wrong answer at operation %d: %s of %s %s (worker %d)\n  expected: %s\n  got:      %s",
		w.Number, w.Op, what, w.ID, w.Worker, w.Expected, w.Got)
}

// Unwrap returns the store's error.
func (w *WrongAnswer) Unwrap() error { return w.Err }

// validResponses returns the two results that a correct server can give to the request in x: one if the session or
// record exists, and one if it does not. A nil result means success.
func (m *model) validResponses(x *exchange) (there, absent error) {
	switch x.Op {
	case store.Add:
		return wire.MatchingSession, nil
	case store.Put:
		if x.If.If > wire.IfAbsent {
			absent = wire.NotOK
		}
		return x.If.Check(m.record.Version), absent
	}
	return x.If.Check(m.record.Version), wire.NotOK
}

// check compares the response in x with the expected state of the session, m. If the response is correct, check updates
// m and returns nil. A session that is close to its expiry may be either present or absent; otherwise only one response
// is correct.
func (m *model) check(x exchange) *WrongAnswer {
	mayBeThere := m.present && (m.noExpiry || !x.sent.After(m.latestExpiry.Add(x.margin)))
	mayBeAbsent := !m.present || !m.noExpiry && !x.received.Before(m.earliestExpiry.Add(-x.margin))
	there, absent := m.validResponses(&x)
	// Determine whether the response is right for an existing session (yes), and whether it is right for an absent
	// session (no).
	yes, no := errors.Is(x.result.Err, there), errors.Is(x.result.Err, absent)
	switch {
	case yes && mayBeThere:
	case no && mayBeAbsent:
	case no:
		const cause = ": it was lost, or evicted because the server is full (see its -sessions and -max-bytes)"
		return &WrongAnswer{Expected: m.expected(x, mayBeThere, mayBeAbsent), Got: describeResponse(x) + cause}
	default:
		return &WrongAnswer{Expected: m.expected(x, mayBeThere, mayBeAbsent), Got: describeResponse(x),
			Outlived: yes && m.present,
			Refused:  (x.Op == store.Add || x.Op == store.Put) && errors.Is(x.result.Err, wire.NotOK)}
	}
	done := x.result.Err == nil
	if d := m.describeMismatch(&x); done && d != "" {
		return &WrongAnswer{Expected: m.expected(x, true, false), Got: d}
	}
	switch {
	case done && (x.Op == store.Add || x.Op == store.Put):
		m.present, m.number = true, x.number
		m.record = wire.Record{Value: x.Data, Flags: x.Flags, Version: x.result.Version}
		if !x.KeepExpiry {
			m.noExpiry = x.Op == store.Put && x.timeout == 0
			m.earliestExpiry, m.latestExpiry = x.sent.Add(x.timeout), x.received.Add(x.timeout)
		}
	case done && (x.Op == store.Remove || x.Op == store.Erase), !yes:
		m.present = false
	}
	return nil
}

// describeMismatch describes how the data, version, flags or TTL of a successful response differ from the model. It
// returns "" if they match.
func (m *model) describeMismatch(x *exchange) string {
	r, want := &x.result, &m.record
	switch x.Op {
	case store.Put:
		if r.Version <= want.Version {
			return fmt.Sprintf("version %d after version %d", r.Version, want.Version)
		}
	case store.Load:
		if r.Version != want.Version || r.Flags != want.Flags {
			return fmt.Sprintf("version %d with flags %d", r.Version, r.Flags)
		}
		soon, late := x.received.Add(r.Timeout+x.margin), x.sent.Add(r.Timeout-x.margin)
		switch never := r.Timeout == 0; {
		case never && !m.noExpiry:
			return "no expiry"
		case !never && (m.noExpiry || soon.Before(m.earliestExpiry) || late.After(m.latestExpiry)):
			return fmt.Sprintf("%v to live", r.Timeout)
		}
		if x.Brief {
			return loadgen.DescribeDiff(r.Data, nil)
		}
		return loadgen.DescribeDiff(r.Data, want.Value)
	case store.Get:
		return loadgen.DescribeDiff(r.Data, want.Value)
	}
	return ""
}

// expected describes, for an error message, which responses to x would have been correct and why.
func (m *model) expected(x exchange, mayBeThere, mayBeAbsent bool) string {
	yes, no := m.validResponses(&x)
	there, absent := loadgen.ResponseName(yes), loadgen.ResponseName(no)
	switch x.Op {
	case store.Get:
		there = fmt.Sprintf("its %d bytes", len(m.record.Value))
	case store.Load:
		r := &m.record
		there = fmt.Sprintf("its %d bytes, version %d with flags %d", len(r.Value), r.Version, r.Flags)
	}
	switch {
	case mayBeThere && mayBeAbsent:
		return fmt.Sprintf("%s or %s: it was added by operation %d and is about to expire", there, absent, m.number)
	case mayBeThere && m.noExpiry:
		return fmt.Sprintf("%s: it was added by operation %d and does not expire", there, m.number)
	case mayBeThere:
		return fmt.Sprintf("%s: it was added by operation %d and has %v to live", there, m.number,
			m.earliestExpiry.Sub(x.received).Round(time.Millisecond))
	case m.present:
		return fmt.Sprintf("%s: it was added by operation %d and expired %v ago", absent, m.number,
			x.sent.Sub(m.latestExpiry).Round(time.Millisecond))
	}
	return fmt.Sprintf("%s: it was removed, has expired, or was never added", absent)
}

// describeResponse describes the server's response in x for an error message, without revealing the session data.
func describeResponse(x exchange) string {
	var status wire.Status
	switch err := x.result.Err; {
	case err == nil && (x.Op == store.Get || x.Op == store.Load):
		return fmt.Sprintf("%d bytes of data", len(x.result.Data))
	case err == nil:
		return wire.OK.Name()
	case errors.As(err, &status):
		return status.Name() + " (" + status.Error() + ")"
	}
	return "no response"
}

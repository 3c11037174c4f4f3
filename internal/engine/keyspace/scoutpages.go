package keyspace

import (
	"cmp"
	"errors"
	"time"
)

// This file extends scouting (scout.go) to the pages of large collections. Without it, a transaction with 2,000
// HGETs would wait for one page after another.
//
// In a scouting run, a command that needs an unread page notes the page, and replies as if the collection did not
// exist. The following commands then note their pages too. No result depends on those replies, because the run is
// rolled back (invariant 12 in doc.go). Prefetching a page affects no result either (invariant 9).
//
// A script never gets such a guessed reply. It could take a branch that uses up its time limit, such as one that
// rebuilds a missing field.

const (
	pageReadsBeforeScouting = 16
	// maxSkippedPages limits the pages that one scouting run notes.
	maxSkippedPages = maxReadBytes / 4 / typicalPageSize
)

// ErrPageSkipped means that a command of a scouting run needs a page that has not been read. The caller should pass the
// command to [Tx.GuessReply], and continue with the next command.
var ErrPageSkipped = errors.New("a scouting run has skipped a page")

// A pageScout holds the state of scouting for pages during one run of a transaction.
type pageScout struct {
	readsLeft int           // how many more times the run must read pages before it may skip them
	firstRead time.Time     // when the run first read pages
	waited    time.Duration // how long the run has waited for pages
	// skipped holds the pages that the scouting run lacks. It is nil in a normal run.
	skipped map[pageRef]struct{}
	// hidesTrees is true while large collections appear to be absent; see Tx.GuessReply.
	hidesTrees bool
	// mustRead is true while no page may be skipped; see Tx.ForbidGuesses.
	mustRead bool
}

// shouldSkip reports whether the run should note further pages instead of reading them. Scouting repeats the run's
// work, so it pays only if the run spends most of its time waiting for pages.
func (s *pageScout) shouldSkip() bool {
	if s.skipped != nil {
		return true
	}
	return s.readsLeft <= 0 && s.waited >= time.Since(s.firstRead)*3/4
}

// readOrSkipPages reads the missing pages into the batch. In a scouting run, it notes them and returns an error.
func (t *Tx) readOrSkipPages(missing []pageRef) error {
	// Each command has a savepoint. A command outside of MULTI and scripts reads its pages together anyway.
	isNestedCommand := len(t.marks) > 1
	if t.b.scout == nil || !isNestedCommand || t.scout.pages.mustRead {
		return t.b.readPages(missing)
	}
	s := &t.scout.pages
	if s.shouldSkip() {
		return t.scout.skipPages(missing)
	}
	began := time.Now()
	if s.firstRead.IsZero() {
		s.firstRead = began
	}
	err := t.b.readPages(missing)
	s.waited += time.Since(began)
	s.readsLeft--
	return err
}

// skipPages notes the missing pages. It returns ErrPageSkipped, or errScouted if the scouting run must end.
func (s *scout) skipPages(missing []pageRef) error {
	if s.pages.skipped == nil {
		s.pages.skipped = make(map[pageRef]struct{})
	}
	for _, ref := range missing {
		if len(s.pages.skipped) == maxSkippedPages {
			return errScouted
		}
		s.pages.skipped[ref] = struct{}{}
	}
	return cmp.Or(s.countLookup(), ErrPageSkipped)
}

// ForbidGuesses makes commands read their pages instead of skipping them, until AllowGuesses is called. If the run has
// skipped a page already, an earlier command's write may be missing. ForbidGuesses then returns an error that ends the
// run.
func (t *Tx) ForbidGuesses() error {
	if t.scout.pages.skipped != nil {
		return errScouted
	}
	t.scout.pages.mustRead = true
	return nil
}

// AllowGuesses undoes ForbidGuesses.
func (t *Tx) AllowGuesses() { t.scout.pages.mustRead = false }

// GuessReply repeats a command that has failed with ErrPageSkipped, as if no large collection existed. That gives a
// transaction a reply to continue with. The changes of both tries are rolled back to the most recent savepoint,
// which stays open.
func (t *Tx) GuessReply(command func() error) error {
	mark := t.marks[len(t.marks)-1].undo
	t.Undo(mark)
	t.Mark()
	t.scout.pages.hidesTrees = true
	err := command()
	t.scout.pages.hidesTrees = false
	t.Undo(mark)
	t.Mark()
	return err
}

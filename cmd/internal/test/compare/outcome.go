package main

import "slices"

// An outcome is something that a run counts. No outcome is a time, so a busy machine hardly changes it.
type outcome struct {
	name           string
	higherIsBetter bool
	margin         margin
}

func (o *outcome) String() string { return o.name }

// A margin is the largest difference between two values of an outcome that does not matter. It is the sum of an
// absolute amount and of a fraction of the smaller value.
type margin struct{ absolute, fraction float64 }

var (
	// noMargin is for events that should never occur.
	noMargin = margin{}
	// keyMargin is for numbers of keys at a limit. Eviction samples keys at random, and lags behind the writes.
	keyMargin = margin{absolute: 5, fraction: 0.1}
	// logMargin is for bytes of Raft log per operation. Concurrent writes share the header of a log entry, and writes
	// to one key are merged, so the number depends on how the operations happen to be batched.
	logMargin = margin{absolute: 100, fraction: 0.5}
)

var (
	loginsLost    = &outcome{name: "logins-lost", margin: keyMargin}
	loginsRefused = &outcome{name: "logins-refused", margin: keyMargin}
	loginLogBytes = &outcome{name: "log-bytes-per-login", margin: logMargin}
	visitsRefused = &outcome{name: "visits-refused", margin: keyMargin}
	visitLogBytes = &outcome{name: "log-bytes-per-visit", margin: logMargin}

	activeLost  = &outcome{name: "active-users-lost", margin: keyMargin}
	idleLost    = &outcome{name: "idle-users-lost", margin: keyMargin}
	botsRefused = &outcome{name: "bots-refused", margin: keyMargin}

	sessionsLost    = &outcome{name: "tls-sessions-lost", margin: keyMargin}
	sessionsRefused = &outcome{name: "tls-sessions-refused", margin: keyMargin}

	locksLost    = &outcome{name: "locks-lost", margin: noMargin}
	locksRefused = &outcome{name: "locks-refused", margin: noMargin}

	hitPercent   = &outcome{name: "hit-percent", higherIsBetter: true, margin: margin{absolute: 3}}
	pagesRefused = &outcome{name: "pages-refused", margin: keyMargin}
	pagesStale   = &outcome{name: "pages-stale", margin: keyMargin}
	pageLogBytes = &outcome{name: "log-bytes-per-page", margin: logMargin}

	timeWentBack   = &outcome{name: "time-went-back", margin: noMargin}
	scriptsRefused = &outcome{name: "scripts-refused", margin: keyMargin}
	scriptLogBytes = &outcome{name: "log-bytes-per-script", margin: logMargin}

	jobsLost       = &outcome{name: "jobs-lost", margin: noMargin}
	jobsRepeated   = &outcome{name: "jobs-repeated", margin: noMargin}
	jobsRefused    = &outcome{name: "jobs-refused", margin: keyMargin}
	jobsTaken      = &outcome{name: "jobs-taken-per-enqueued", higherIsBetter: true, margin: margin{absolute: 0.2}}
	jobLogBytes    = &outcome{name: "log-bytes-per-job", margin: logMargin}
	resultsLost    = &outcome{name: "results-lost", margin: keyMargin}
	resultsRefused = &outcome{name: "results-refused", margin: keyMargin}

	errorCount    = &outcome{name: "errors", margin: noMargin}
	leaderChanges = &outcome{name: "leader-changes", margin: noMargin}
)

// outcomes lists all outcomes in the order of the report. The package comment says what each one counts.
var outcomes = []*outcome{
	loginsLost, loginsRefused, visitsRefused, locksLost, locksRefused,
	activeLost, idleLost, botsRefused, sessionsLost, sessionsRefused,
	jobsLost, jobsRepeated, jobsRefused, jobsTaken, resultsLost, resultsRefused,
	hitPercent, pagesRefused, pagesStale, timeWentBack, scriptsRefused,
	loginLogBytes, visitLogBytes, pageLogBytes, scriptLogBytes, jobLogBytes,
	errorCount, leaderChanges,
}

// earlyOutcomes are final before a site fills the store, which takes most of a run's time. A short run ends at that
// point, and measures only these outcomes.
var earlyOutcomes = []*outcome{
	loginLogBytes, visitsRefused, visitLogBytes, timeWentBack, scriptsRefused, scriptLogBytes, jobsTaken, jobLogBytes,
}

func (o *outcome) needsFullRun() bool { return !slices.Contains(earlyOutcomes, o) }

// isWorse reports whether value is worse than other by more than the margin.
func (o *outcome) isWorse(value, other float64) bool {
	loss := value - other
	if o.higherIsBetter {
		loss = -loss
	}
	return loss > o.margin.absolute+o.margin.fraction*min(value, other)
}

// A result is what one run of a scenario has counted.
type result struct {
	values     map[*outcome]float64 // An outcome is missing if the run has not measured it.
	firstError error                // firstError is the first of the errors that errorCount counts.
}

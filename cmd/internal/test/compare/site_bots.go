package main

import "slices"

const (
	// The bots write twice as much as a limit allows, in floodRounds rounds.
	botCount    = 2 * maxKeys
	floodRounds = 20
	// leaversPerRound is how many users become idle after each round.
	leaversPerRound = 3
)

// flood lets bots visit the site. A bot keeps no cookie, so each of its requests stores an anonymous login that is
// never read. The active users view a page in every round.
//
// Other users do the same at first, and become idle one after the other. So the number of them that are logged out
// measures how long an idle login lasts. If they all left at once, chance could decide between none and all of them.
func (s *site) flood(active []string) {
	leavers := s.logIn("idle", floodRounds*leaversPerRound)
	present := leavers
	crawler := s.connect(loginDB, 0)
	users := s.connect(loginDB, 1)
	data := s.filler()
	for keys := range slices.Chunk(numbered("login:bot", botCount), botCount/floodRounds) {
		crawler.storeLogins(botsRefused, keys, data)
		users.readLogins(slices.Concat(active, present))
		present = present[min(leaversPerRound, len(present)):]
	}
	s.countMissing(idleLost, loginDB, leavers)
}

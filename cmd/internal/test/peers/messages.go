package main

import "github.com/distcache/distcache/cmd/internal/config"

func messagesFlags(set *config.Set) func(*lab) {
	subscribers, idle := []int{1, 100, 1000}, uint64(1000)
	numbersFlag(set, &subscribers, 1, maxWorkers, "subscribers", "numbers of subscribers; the default is 1,100,1000")
	set.Count(&idle, maxWorkers, "idle", "number of idle clients whose cost is measured")
	return func(l *lab) {
		systems, t := l.startProxied(), l.newTable("Three nodes behind two proxies, and one Redis server")
		for _, n := range subscribers {
			alternate(l, systems, func(s *system) { l.scope(func() { s.measureFanOut(t, n) }) })
		}
		alternate(l, systems, func(s *system) { l.scope(func() { s.measurePipeline(t) }) })
		alternate(l, systems, func(s *system) { l.scope(func() { s.measureHandover(t) }) })
		for range min(l.rounds, maxIdleRounds) {
			measureIdleClients(l, systems, t, int(idle))
		}
	}
}

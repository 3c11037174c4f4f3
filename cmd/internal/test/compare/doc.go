// Compare runs the same random scenarios on the programs of two builds, prints the differences, and fails if the new
// build is clearly worse. Run it before a release:
//
//	make compare                        # the last release against this checkout
//	make compare SEED=35                # replay one scenario, and print all its outcomes
//	make compare SEED=201-400           # other scenarios than the default, 1-135
//	make compare OLD=0.5.0 NEW=0.6.0    # any two releases, commits or directories of programs
//	make compare OLD=bin                # this checkout against itself, which must pass
//
// Releases and commits are built from the Git history. Scenarios with a small disk mount a tmpfs, which needs root on
// Linux. The report names each scenario that was skipped for that reason, or because the old build cannot run it. JOBS
// sets how many scenarios run concurrently; the default is one more than the number of CPUs.
//
// If a loss is intended, add a line to accepted.txt, whose comment describes the format. The report still shows the
// loss, but the comparison passes.
//
// A seed determines a scenario, which describes a web site and its cluster (scenario.go). A run starts that cluster
// from one build (cluster.go), sends the site's requests (site.go), and counts outcomes such as lost logins
// (outcome.go). A scenario in which the new build seems worse is repeated, to tell a loss from noise (verdict.go).
//
// # Scenarios
//
// The site uses the Redis protocol. Users log in and view pages, workers take jobs, finished jobs and cached pages fill
// the store, and more users log in. Each step sends a fixed number of requests. The seed chooses a value for each of
// these traits. The report omits a trait whose value is "none".
//
//   - "route": Clients connect to a "standalone" node, or to a cluster of three: to its "leader", a "follower", one
//     "proxy" or three "proxies".
//   - "delay": A round trip between the proxies and the nodes takes "5ms" longer.
//   - "disk": The disk is "ample", or has 96 MiB, of which an unrelated file leaves 12 MiB free after the first logins.
//     That is above a reserve of 8 MiB ("tight"), or below a reserve of 40 MiB ("full"). Or the cache has "outgrown"
//     the disk; see below.
//   - "databases": Logins, cache, queue and rate limiter use one "shared" database, or "separate" ones.
//   - "logins", "login-bytes", "login-ttl": Logins are "strings" or "hashes" of "500" or "6000" bytes, and last "1440"
//     or "86400" seconds.
//   - "cache": Cached pages have "no-ttl", or a multiple of the logins' TTL: 1/4 ("shorter-ttl"), 5/6 ("similar-ttl"),
//     1 ("same-ttl") or 4 ("longer-ttl").
//   - "tags": The pages of each tag are listed in "sets" without a TTL.
//   - "locks": A few locks are "held" while the store fills up.
//   - "limiter": Eight clients share a token bucket, in a "script" that calls TIME.
//   - "queue": Eight producers and eight workers share a list of "small" (100 bytes) or "large" (10 kB) jobs. With
//     "mixed", the backlog has large jobs, and new jobs are small.
//   - "finished": The results of finished jobs stay as "hashes" without a TTL.
//   - "limit": The store has the "default" limits, or holds 300 "keys", or 4 MiB ("bytes"). With "database", only the
//     cache is limited to 300 keys.
//   - "high-limit": On an outgrown disk, -sessions allows a million "keys", so that every database may lose keys.
//   - "keep": The database of the "logins" or of the "queue" is kept.
//   - "tls": A TLS server adds 30 "sessions" with distcache's own protocol before the store fills up, and 30
//     afterwards.
//   - "bots": A "flood" of anonymous logins writes twice the limit, in 20 rounds. 20 active users view a page in every
//     round. So do 60 other users at first, but three of them become idle after each round.
//   - "crowd": Idle "logins" take two thirds of the limit, and so outnumber the cached pages. 20 active users view
//     pages while the cache fills.
//
// Only seeds above 100 draw TLS sessions, bots, a crowd or an outgrown disk; see lastBasicSeed.
//
// On an outgrown disk, a cache without a byte limit writes 36 MiB to a standalone node, whose reserve is 16 MiB. With a
// high limit, a build must start to evict in time. Without it, the disk fills, and writes are refused. The free space
// follows a model (disk.go): after each MiB, an unrelated file is resized, and the site waits until the node has
// noticed. So the scenario tests when a node evicts, but not how large its files get.
//
// # Outcomes
//
//   - "logins-lost", "results-lost", "tls-sessions-lost": acknowledged keys that are missing at the end
//   - "active-users-lost", "idle-users-lost": users who are logged out although they keep viewing pages, or after they
//     have become idle during a flood
//   - "jobs-lost", "jobs-repeated", "locks-lost": jobs that vanish or come out twice, and locks that vanish while they
//     are held
//   - "logins-refused", "visits-refused", "bots-refused", "jobs-refused", "results-refused", "pages-refused",
//     "scripts-refused", "locks-refused": writes that fail with -OOM. A visit reads a login and renews its TTL. Refused
//     pages include refused tags and their pages.
//   - "tls-sessions-refused": TLS sessions that the store refuses to add
//   - "pages-stale": cached pages that no tag lists any more, so that they cannot be invalidated
//   - "hit-percent": the cache's hit ratio
//   - "jobs-taken-per-enqueued": whether workers keep up with producers; at most 1
//   - "time-went-back": scripts that see an earlier TIME than the script before
//   - "log-bytes-per-login", "log-bytes-per-visit", "log-bytes-per-page", "log-bytes-per-script", "log-bytes-per-job":
//     bytes of Raft log per writing operation, if none was refused
//   - "errors", "leader-changes": all other failed requests, and changes of the leader
//
// # Verdicts
//
// An outcome is clearly worse if, in four runs of each build, the new build's best value is worse than the old build's
// worst value by more than the outcome's margin (outcome.go). For example, the margin for lost logins is 5, plus 10%.
// If the old build loses 16 to 20 logins, the new build must lose more than 27 in all four runs. The four runs cover
// rare events, such as an election on a busy machine. A process of the new build that exits or hangs fails the
// comparison at once.
//
// A scenario is repeated only while it shows a loss that is not accepted. So the verdicts "better" and "accepted" may
// rest on one run, as the column "runs" shows. The comparison does not find faults that occur only in some runs, which
// "make sim" and "make soak" look for, or a lower speed, which the benchmarks measure.
package main

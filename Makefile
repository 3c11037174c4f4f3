# distcache: build, run and check. `make help` lists the targets from the comments behind them.
# A fresh machine needs Go, gcc, make and git; the rest comes from go.mod.

GO       ?= go
FUZZTIME ?= 10s
SOAK     ?= 10m
SOAK_COUNT ?= 200
SOAK_SEED ?=
SIM      ?= 10m
COUNT    ?= 3
ROUNDS   ?= 5
DURATION ?= 2s
SESSIONS ?= 1000000
PARTS    ?=
FAILOVERS ?= 100
OTHER    ?=
LOGS     ?=
TIMEOUT  ?= 20m
WAIT     ?= 12s
LISTEN   ?= IP:127.0.0.1:9001
DATA     ?= ./distcache-data
PREFIX   ?= /usr/local
DIST     ?= dist
ARCHS    ?= amd64 arm64
SYSTEMS  ?= darwin/arm64 freebsd/amd64 linux/386
INSTALL  ?= install

# Without paths in them, packages that one target has built, or one clone, serve the others.
export GOFLAGS := $(shell $(GO) env GOFLAGS 2>/dev/null) -trimpath

# What the tools say that they are, with -version, in the log and to each other. Without git, say it: VERSION=1.2.3.
VERSION  ?= $(shell test -e .git && git describe --tags --always --dirty 2>/dev/null)
LDFLAGS   = $(if $(VERSION),-X github.com/distcache/distcache/internal/app/config.release=$(VERSION))

# More flags for "make bench-peers": "bin/peers -h" lists them.
PEERFLAGS ?=

# Where "make install" puts what, below DESTDIR. The unit files name the programs in /usr/local/bin; installed elsewhere
# they are changed to match.
TOOLS   := dc_admin dc_client dc_server dc_snoop dc_test
BINDIR   = $(PREFIX)/bin
MANDIR   = $(PREFIX)/share/man
UNITDIR  = $(PREFIX)/lib/systemd/system
MAN1    := $(wildcard docs/man/*.1)
MAN8    := $(wildcard docs/man/*.8)
UNITS   := $(wildcard docs/systemd/*.service docs/systemd/*.socket)

.DEFAULT_GOAL := help
.PHONY: help build install uninstall dist cross run demo demo-secure dist-check test test-raced test-others test-unraced race lint caddy fuzz bench bench-peers bench-short bench-scale bench-failover soak attack limits interop docs-check sim sim-mutants record upgrade clean

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-14s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

build: ## build every tool into bin/, as VERSION (what git describes)
	$(GO) build -ldflags '$(LDFLAGS)' -o bin/ ./cmd/...

install: build ## install the tools, manual pages and systemd units below PREFIX (/usr/local), after DESTDIR if given
	$(INSTALL) -d $(DESTDIR)$(BINDIR) $(DESTDIR)$(MANDIR)/man1 $(DESTDIR)$(MANDIR)/man8 $(DESTDIR)$(UNITDIR)
	$(INSTALL) -m 755 $(TOOLS:%=bin/%) $(DESTDIR)$(BINDIR)
	$(INSTALL) -m 644 $(MAN1) $(DESTDIR)$(MANDIR)/man1
	$(INSTALL) -m 644 $(MAN8) $(DESTDIR)$(MANDIR)/man8
	for unit in $(UNITS); do \
		sed 's|/usr/local/bin/|$(BINDIR)/|' $$unit >$(DESTDIR)$(UNITDIR)/$${unit##*/} && \
		chmod 644 $(DESTDIR)$(UNITDIR)/$${unit##*/} || exit 1; \
	done

uninstall: ## remove what "make install" with the same PREFIX and DESTDIR put there; settings and data are left alone
	rm -f $(TOOLS:%=$(DESTDIR)$(BINDIR)/%) \
		$(MAN1:docs/man/%=$(DESTDIR)$(MANDIR)/man1/%) $(MAN8:docs/man/%=$(DESTDIR)$(MANDIR)/man8/%) \
		$(UNITS:docs/systemd/%=$(DESTDIR)$(UNITDIR)/%)

dist: ## archives, Debian packages and SHA256SUMS in DIST (dist/), for ARCHS (amd64 arm64), as VERSION
	@GO='$(GO)' VERSION='$(VERSION)' DIST='$(DIST)' ARCHS='$(ARCHS)' internal/e2e/dist/build.sh

cross: ## check that everything compiles for SYSTEMS (darwin/arm64 freebsd/amd64 linux/386); it takes minutes
	@set -e; for system in $(SYSTEMS); do \
		echo "$$system"; \
		CGO_ENABLED=0 GOOS=$${system%/*} GOARCH=$${system#*/} $(GO) build ./...; \
	done

dist-check: ## install the package in a file system of its own, and try the files for Compose and Kubernetes; as root
	DISTCACHE_DIST=1 $(GO) test -v -count 1 -timeout 30m ./internal/e2e/dist

run: build ## build, then run one durable node on IP:127.0.0.1:9001, its data in ./distcache-data
	exec ./bin/dc_server -listen $(LISTEN) -data $(DATA)

demo: build ## three nodes on the loopback: failover and restart with nothing lost, in under a minute
	$(GO) build -o bin/demo ./internal/e2e/demo
	exec ./bin/demo

demo-secure: build ## three nodes and two proxies with certificates and a seal key: no session data in the clear, in under a minute
	$(GO) build -o bin/demo ./internal/e2e/demo
	exec ./bin/demo secure

# The race detector watches the packages whose goroutines share memory. It makes programs many times as slow, and tests
# of the others start whole clusters of them: "make race" has these under it too. Packages in TWICE have tests of large
# values or long work, which would take ten times as long: they run only without the race detector.
RACED  = ./raftstore ./raftstore/... ./wire/... ./proxy/... $(addprefix ./internal/,core/clientsession core/keyspace core/serve app/frontend base/budget base/rawconn base/combiner)
TWICE  = ./wire/memcache ./wire/resp ./wire/server
OTHERS = $(TWICE) $(filter-out $(shell $(GO) list $(RACED)),$(shell $(GO) list ./...))

# Most tests wait for elections, timeouts or other processes: so more run at the same time than there are processors, and
# both kinds beside each other. go vet is in "make lint".
TESTFLAGS = -vet=off -ldflags=-w -parallel 8 -timeout $(TIMEOUT)

# The programs that tests run are built once for all of them. By default the race detector has each process wait for a
# second before it ends. Compilers, linkers and tests end soon: collecting garbage seldom saves a tenth of the time.
test race: export DISTCACHE_BIN = $(CURDIR)/bin/test
test race: export GOGC ?= 400
test race: export GORACE ?= atexit_sleep_ms=20
test race: export TMPDIR ?= $(shell .ci/tmpdir)
test: ## every test, with the race detector where goroutines share memory
	$(GO) build -ldflags=-w -o $(DISTCACHE_BIN)/ ./cmd/...
	@$(MAKE) --no-print-directory -k -j 2 test-raced test-others test-unraced

test-raced:
	@$(GO) test -race -short $(TESTFLAGS) $(RACED)

test-others:
	@$(GO) test $(TESTFLAGS) $(OTHERS)

# These tests of raftstore are skipped in test-raced: hashicorp/raft has a data race when a member's address changes, and
# the others would take five times as long.
UNRACED = Address|^TestRecords$$|^TestCrash|OverConflictingEntries|MembersChangeWhileAway
test-unraced:
	@$(GO) test $(TESTFLAGS) -run '$(UNRACED)' ./raftstore

race: ## the tests that "make test" runs without the race detector, with it
	$(GO) build -ldflags=-w -o $(DISTCACHE_BIN)/ ./cmd/...
	@$(GO) test -race $(TESTFLAGS) $(OTHERS)

lint: ## gofmt, lines of 120 columns at most (a tab is 4), go vet and staticcheck
	@unformatted="$$(gofmt -l $$(git ls-files -co --exclude-standard -- '*.go'))"; \
	if [ -n "$$unformatted" ]; then echo "gofmt wants to change these files:"; echo "$$unformatted"; exit 1; fi
	@git ls-files -co --exclude-standard -- '*.go' | xargs awk '{ s = $$0; gsub(/\t/, "    ", s); if (length(s) > 120) \
		{ print FILENAME ":" FNR ": longer than 120 columns"; bad = 1 } } END { exit bad }'
	$(GO) vet ./...
	$(GO) vet -tags mutants,next ./raftstore/... ./internal/base/mutant
	$(GO) tool staticcheck ./...
	cd loadtest/peers && $(GO) vet ./...

caddy: ## Caddy with contrib/caddy in it, as bin/caddy, after the module's tests; a module of its own, which takes minutes
	cd contrib/caddy && $(GO) vet ./... && $(GO) test ./... && $(GO) build -o ../../bin/caddy ./build

fuzz: ## run each fuzz target for FUZZTIME (10s)
	@set -e; for dir in $$($(GO) list -f '{{.Dir}}' ./...); do \
		for target in $$(cat /dev/null "$$dir"/*_test.go 2>/dev/null | sed -n 's/^func \(Fuzz[A-Za-z0-9_]*\)(.*/\1/p'); do \
			echo "$$target in $${dir#$(CURDIR)/}"; \
			$(GO) test -run '^$$' -fuzz "^$$target$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 10x "$$dir"; \
		done; \
	done

bench: ## run every Go benchmark, with allocations
	$(GO) test -run '^$$' -bench . -benchmem ./...

bench-peers: build ## the same work on ours, etcd and redis in turns: ROUNDS (5), DURATION (2s); PEERFLAGS=-fronts: on the front ends
	@cd loadtest/peers && $(GO) build -o ../../bin/peers .
	@exec ./bin/peers -rounds $(ROUNDS) -duration $(DURATION) $(PEERFLAGS)

bench-short: build ## a connection for each request through dc_client, from callers in C (needs gcc): CALLERS (1 16 64)
	@exec loadtest/short/run.sh bin $(CALLERS)

bench-scale: ## one node and three, with 10 000 sessions and with SESSIONS (1000000); PARTS of it: get,add,restart,join,backup,compact
	DISTCACHE_SCALE=$(SESSIONS) DISTCACHE_SCALE_PARTS=$(PARTS) \
		$(GO) test -v -count 1 -run '^TestScale$$' -timeout 4h ./cmd/dc_server

bench-failover: ## kill the leader of three nodes FAILOVERS (100) times, bolt and wal; OTHER=dc_server: in turns with it; LOGS=1
	DISTCACHE_FAILOVERS=$(FAILOVERS) DISTCACHE_FAILOVER_OTHER=$(OTHER) DISTCACHE_FAILOVER_LOGS=$(LOGS) \
		$(GO) test -v -count 1 -run '^TestFailovers$$' -timeout 4h ./cmd/dc_server

soak: ## SOAK_COUNT (200) schedules of faults on real nodes (SOAK_SEED=n repeats one), kills for SOAK (10m), tests COUNT (3) times
	SOAK_COUNT=$(SOAK_COUNT) SOAK_SEED=$(SOAK_SEED) $(GO) test -v -count 1 -run '^TestSchedules' -timeout 24h ./cmd/dc_server
	DISTCACHE_SOAK=$(SOAK) $(GO) test -race -v -count 1 -run '^TestSoak$$' -timeout 24h ./cmd/dc_server
	SOAK_COUNT= DISTCACHE_LONG=1 $(GO) test -race -count $(COUNT) -timeout 2h ./...

attack: ## attack the built programs with forged bytes, floods and certificates that count for nothing, and show what that costs
	DISTCACHE_ATTACK=1 $(GO) test -v -count 1 ./internal/e2e/attack

limits: ## send every Redis and memcached command at its largest from 100 clients to processes with -memory-limit 256MiB
	DISTCACHE_LIMITS=1 $(GO) test -v -count 1 -timeout 1h ./internal/e2e/limits

interop: ## programs of others with ours as memcached and Redis, and TLS servers; as root, it installs what is missing
	DISTCACHE_INTEROP=1 DISTCACHE_INTEROP_WAIT=$(WAIT) $(GO) test -v -count 1 -timeout 15m -parallel 16 ./internal/e2e/interop

docs-check: ## run the commands of README.md and the guides in docs as they are written, and compare what they print
	DISTCACHE_DOCS=1 $(GO) test -v -count 1 -run '^TestGuides$$' -timeout 10m ./internal/e2e/docscheck

sim: ## whole clusters in one process with faults, for SIM (10m); SIM_SEED=n replays one; SIM_FAULTS=kill,cut or -hang: which
	SIM=$(SIM) $(GO) test -v -count 1 -run '^TestSim$$' -timeout 24h ./raftstore

sim-mutants: ## show that "make sim" finds each of the safety mechanisms that a build can be without
	$(GO) test -tags mutants -v -count 1 -run '^TestSimMutants$$' -timeout 1h ./raftstore

upgrade: ## clusters that become another version node by node under load: each release to this one, this to a next one
	DISTCACHE_UPGRADE=1 $(GO) test -v -count 1 -run '^TestUpgrades$$' -timeout 30m ./internal/e2e/compat

record: ## record the files, names and Go API of COMMIT, a release: later builds are held to them
	DISTCACHE_RECORD=$(COMMIT) $(GO) test -v -count 1 -run '^TestRecord$$' -timeout 15m ./internal/e2e/compat

clean: ## remove bin/, dist/ and the Go test cache; data directories are left alone
	rm -rf bin dist
	$(GO) clean -testcache

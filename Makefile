# There is one target for each development task. Tools are pinned and run with `go run`, so they
# need no installation.
GO       ?= go
LINT     := $(GO) run github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.16.0
BUF      := $(GO) run github.com/bufbuild/buf/cmd/buf@v1.76.0
FUZZTIME ?= 20s
# The version that both programs report: the release, and the commit if it is not the release.
VERSION  := $(shell scripts/version.sh)
LDFLAGS  := -X github.com/raftsentinel/raftsentinel/internal/version.linked=$(VERSION)
# Omit grpc-go's trace page, which is not served here. Its templates make the linker keep unused
# methods, which account for a sixth of the binary and of its resident pages.
TAGS     := grpcnotrace
# The output directory, architectures and formats of the packages.
DIST     ?= dist
ARCHES   ?= amd64 arm64
FORMATS  ?= deb rpm

.PHONY: all
all: build

.PHONY: build
build: ## builds bin/sentineld and bin/sentinelctl
	@test -e bin/sentineld || echo "Building bin/sentineld and bin/sentinelctl: some minutes the first time, while modules are fetched and compiled."
	$(GO) build -tags $(TAGS) -ldflags '$(LDFLAGS)' -o bin/ ./cmd/sentineld ./cmd/sentinelctl

.PHONY: packages
packages: ## .deb and .rpm packages in dist/; VERSION, ARCHES and FORMATS select them
	@DIST='$(DIST)' VERSION='$(VERSION)' TAGS='$(TAGS)' ARCHES='$(ARCHES)' FORMATS='$(FORMATS)' scripts/dist.sh packages

.PHONY: dist
dist: ## packages, tarballs, SBOMs and SHA256SUMS in an emptied dist/
	@DIST='$(DIST)' VERSION='$(VERSION)' TAGS='$(TAGS)' ARCHES='$(ARCHES)' FORMATS='$(FORMATS)' scripts/dist.sh all

.PHONY: image
# Building the image does not need a Docker engine.
IMAGE ?= sentineld
image: ## a container image for docker load in dist/; IMAGE, VERSION and ARCHES select it
	@GO='$(GO)' DIST='$(DIST)' VERSION='$(VERSION)' TAGS='$(TAGS)' ARCHES='$(ARCHES)' NAME='$(IMAGE)' scripts/image.sh

.PHONY: redis
redis: ## installs the Redis server binary, without a service
	@scripts/get-redis.sh

.PHONY: cc
cc: ## a C compiler, for the race detector
	@scripts/get-cc.sh

.PHONY: nft
nft: ## installs nft and ip, for the tests that use network namespaces
	@scripts/get-nft.sh

.PHONY: tmux
tmux: ## installs tmux, for the tests of sentinelctl top
	@scripts/get-tmux.sh

.PHONY: clients
clients: ## fetches real client libraries, HAProxy and redis_exporter for test-clients
	@scripts/get-clients.sh

.PHONY: demo
demo: redis build ## runs a cluster with real Redis, and shows a crash, a switchover and a partition
	bin/sentinelctl demo

# The test runner is go test with progress and a summary of the failures.
RUN := bin/test/run
.PHONY: runner
runner:
	@$(GO) build -o $(RUN) ./test/run

PACKAGES = $(patsubst github.com/raftsentinel/raftsentinel%,.%,$(shell $(GO) list -e ./...))
# Each of these suites has a target of its own.
SUITES  := $(addprefix ./test/,browser chart clients e2e kube packages soak systemd upgrade)
# The slowest packages start first, so that none of them is left running alone at the end.
SLOWEST := ./failover ./test/sim ./failover/executor
UNITS    = $(SLOWEST) $(filter-out $(SUITES) $(SLOWEST),$(PACKAGES))
# These packages start no goroutines, so the race detector has nothing to find in them.
PURE     = . ./test/docs $(addprefix ./,$(shell grep '^[a-z]' pure_packages.txt))
# The simulation is slow with the race detector, so only the long suite runs it that way.
SLOW_RACE := $(if $(TEST_LONG),,./test/sim)

.PHONY: test
# The two runs are separate because some end-to-end tests need the machine to themselves.
test: test-units ## runs the unit tests, the simulation and the basic end-to-end tests
	@$(RUN) -timeout 20m ./test/e2e

.PHONY: test-units
# Several packages mostly wait for real servers, so one more package runs than there are cores.
# GOGC saves CPU time in the compiler, the linker and the simulations, whose small heaps are otherwise collected constantly.
test-units: redis $(if $(TEST_LONG),tmux) runner ## runs make test without the end-to-end tests
	@$(RUN) GOGC=300 -p $$(($$(getconf _NPROCESSORS_ONLN) + 1)) -timeout $(if $(TEST_LONG),60m,5m) $(UNITS)

.PHONY: test-race
# -cpu 1: in Go 1.26, all timers of a testing/synctest bubble share one context of the race detector, which crashes if two threads
# run timers at the same time. The detector compares happens-before orders, so it finds races on one thread too.
# The tests of the long tier would take hours with the race detector, so the extended tier runs in both cases.
test-race: redis cc tmux runner ## the tests of all concurrent code, with the race detector
	@$(RUN) TEST_LONG= TEST_EXTENDED=1 CGO_ENABLED=1 -race -cpu 1 -timeout 40m $(filter-out $(PURE) $(SLOW_RACE),$(UNITS))

.PHONY: e2e
e2e: redis nft runner ## runs the end-to-end tests, except the slowest; those with network partitions need root
	@$(RUN) TEST_EXTENDED=1 -timeout 20m ./test/e2e

.PHONY: test-clients
test-clients: redis nft clients runner ## real client libraries, HAProxy and redis_exporter
	@$(RUN) TEST_EXTENDED=1 ./test/clients

# Each part must take less than an hour. .github/workflows/long.yml runs each in a job of its own.
LONG_PARTS := $(addprefix test-long-,units simulation e2e servers deploy kube chaos explore sites)
.PHONY: test-long $(LONG_PARTS)
test-long: ## before a release: all of the following parts, one at a time; needs root
	$(MAKE) -j1 $(LONG_PARTS)

test-long-units: ## unit tests with more seeds, and the race detector
	TEST_LONG=1 $(MAKE) -j1 test-units test-race

test-long-simulation: ## the simulation with more seeds, and the mutants
	$(MAKE) -j1 simulate mutants

test-long-e2e: ## end-to-end tests with more rounds, and the soak test
	$(MAKE) -j1 e2e-long soak

test-long-servers: ## all server versions and client libraries
	$(MAKE) -j1 test-unpacked test-servers
	TEST_LONG=1 $(MAKE) test-clients

test-long-deploy: ## the dashboard, upgrades, systemd, the packages and publishing
	TEST_LONG=1 $(MAKE) -j1 test-browser test-upgrade test-systemd
	$(MAKE) -j1 test-packages test-publish

test-long-kube: ## the Helm chart, with all faults and operations
	TEST_LONG=1 $(MAKE) -j1 test-chart test-kube

# Stories with node restarts have their own clusters. If 60 stories overload two cores, these accumulate until no cluster has a leader.
test-long-explore: ## an hour of random stories with fresh seeds
	$(MAKE) explore STORY=old-aof-outranks-master
	GOMAXPROCS=1 GOGC=400 $(MAKE) explore EXPLORE=55m SEED=0 AT_ONCE=24

test-long-chaos: ## faults under writes, without and with synchronous mode
	$(MAKE) chaos CHAOS=15m
	$(MAKE) chaos CHAOS=15m SYNC=1

test-long-sites: ## faults of two sites and a witness
	$(MAKE) chaos SITES=1
	$(MAKE) chaos SITES=1 ONLY=lasting

.PHONY: test-fresh
ONLY ?=
test-fresh: ## README.md's first commands on a minimal Debian with nothing but Go, git and make, then make test as an ordinary user; needs root. ONLY=demo for one of them
	@scripts/try-fresh.sh '$(ONLY)'

.PHONY: test-unpacked
test-unpacked: clients ## checks that the programs unpacked from Debian packages start on a minimal Debian; needs root
	@scripts/get-servers.sh >/dev/null
	@scripts/try-unpacked.sh

.PHONY: test-browser
# PICTURES=DIR writes a screenshot of every page to DIR.
test-browser: redis runner ## the dashboard in a real Chromium, with real nodes and Redis; skipped if no browser is available
	@scripts/get-browser.sh
	$(RUN) -timeout 5m ./test/browser -args -modules $(CURDIR)/bin/browser/node_modules -pictures '$(PICTURES)'

.PHONY: docs
docs: ## builds the documentation site in bin/site; needs micromamba
	@scripts/get-conda-tools.sh mkdocs mkdocs-material=9.7
	PYTHONDONTWRITEBYTECODE=1 NO_MKDOCS_2_WARNING=1 bin/mkdocs/bin/mkdocs build

.PHONY: test-docs
test-docs: docs runner ## the documentation site and its search in a real Chromium; needs micromamba
	@scripts/get-browser.sh
	$(RUN) -run '^TestDocumentationSite$$' ./test/browser -args -modules $(CURDIR)/bin/browser/node_modules \
		-site $(CURDIR)/bin/site -pictures '$(PICTURES)'

.PHONY: pictures
pictures: ## regenerates the screenshots in docs/images
	@tmp=$$(mktemp -d) && trap 'rm -rf "$$tmp"' EXIT && $(MAKE) --no-print-directory test-browser PICTURES="$$tmp" && mkdir -p docs/images && \
	cp "$$tmp/node-lost-800.png" docs/images/dashboard.png && cp "$$tmp/crash-800.png" docs/images/master.png && \
	cp "$$tmp/switchover-800.png" docs/images/switchover.png && \
	cd api/web/dashboard/page && sha256sum * >$(CURDIR)/docs/images/page.sha256

.PHONY: test-packages
test-packages: runner ## builds all release artifacts for this architecture twice, and checks their contents
	@scripts/get-rpm.sh
	$(RUN) TEST_PACKAGES=1 -timeout 20m ./test/packages

.PHONY: test-systemd
# Boots three hosts, each with its own systemd. The two packages differ only in their version.
LAB_ROOTFS ?= bookworm
test-systemd: runner ## the packages on hosts with a real systemd; needs root. LAB_ROOTFS=trixie uses Debian 13, and ONLY=Ansible selects chapters
	@scripts/get-rootfs.sh $(LAB_ROOTFS)
	@scripts/get-ansible.sh ansible-playbook ssh
	@GO=$(GO) scripts/get-release-package.sh v0.16.0
	@rm -rf bin/lab && mkdir -p bin/lab
	@for n in 1 2; do \
		$(MAKE) --no-print-directory packages VERSION=$$(cat internal/version/RELEASE)-lab.$$n ARCHES=$$($(GO) env GOARCH) FORMATS=deb && \
		mv dist/sentineld_*lab.$${n}_*.deb bin/lab/$$n.deb || exit 1; \
	done
	$(RUN) -timeout 25m -run 'TestSystemd/$(ONLY)' ./test/systemd -args -rootfs $(CURDIR)/bin/rootfs/$(LAB_ROOTFS) \
		-deb $(CURDIR)/bin/lab/1.deb -newer $(CURDIR)/bin/lab/2.deb -previous $(CURDIR)/bin/releases/v0.16.0/sentineld.deb

.PHONY: e2e-long
e2e-long: redis cc nft runner ## all end-to-end tests with 20 rounds, 200 random groups and the race detector
	@$(RUN) TEST_LONG=1 CGO_ENABLED=1 -race -timeout 0 ./test/e2e

.PHONY: releases
releases: ## bin/releases: the last release, and with TEST_LONG=1 the older ones, from their commits
	@GO=$(GO) scripts/get-releases.sh

.PHONY: keep
keep: redis ## saves a data directory and a backup written by RELEASE to raftfsm/node/testdata
	@GO=$(GO) scripts/get-releases.sh $(RELEASE)
	$(GO) test -count 1 -v -run '^TestArchiveDataOfRelease$$' ./test/upgrade -args -releases $(CURDIR)/bin/releases -keep $(RELEASE)

.PHONY: test-upgrade
test-upgrade: redis releases runner ## clusters of released programs, upgraded to this build while masters fail
	$(RUN) -run '^TestReleasesApplyLogsIdentically$$' ./raftfsm -args -releases $(CURDIR)/bin/releases
	$(RUN) -timeout 15m ./test/upgrade -args -releases $(CURDIR)/bin/releases

.PHONY: soak
SOAK ?= 2m
soak: redis runner ## checks for leaks while masters, clients and nodes are added and removed; SOAK=2h runs longer than 2 minutes
	$(RUN) SOAK=$(SOAK) -v -timeout 0 ./test/soak

.PHONY: simulate
SCHEDULES ?= 200
SEED      ?= 1
simulate: ## whole clusters under random faults and commands, in virtual time; SCHEDULES=200 and SEED=1 by default
	$(GO) test -C test/sim -timeout 0 -run '^Test(Schedules|Histories|LossyLeader)$$' -seed $(SEED) -schedules $(SCHEDULES) -histories $$(( ($(SCHEDULES) + 9) / 10 ))

.PHONY: explore
explore: redis nft ## random stories on groups of real servers; needs root and micromamba. See test/explore/DESIGN.md for STORIES, SEED, RS=1 and more
	@scripts/get-servers.sh --all >/dev/null && $(GO) build -o bin/ ./test/explore
	@bin/explore -seed $(SEED) -stories $(or $(STORIES),$(if $(STORY),1,60)) -for $(or $(EXPLORE),0) -groups $(or $(AT_ONCE),$(if $(RS),30,60)) \
		$(if $(RACE_FREE),-race-free) $(if $(UNGUARDED),-unguarded) $(if $(RS),-redis-sentinel) $(if $(STORY),-story $(STORY)) \
		$(if $(PROGRAMS),-sentineld $(PROGRAMS)/sentineld -sentinelctl $(PROGRAMS)/sentinelctl)

.PHONY: chaos
CHAOS ?= 0s
LASTING ?= 0s
chaos: nft ## real nodes, Redis, Valkey and writers under faults, for three minutes; needs root. CHAOS=2h for longer (15m or more adds faults that last for LASTING=2m), SEED, ONLY, SYNC=1 for synchronous mode, SITES=1 or SITES=short for two sites and a witness, RS=1 for redis-sentinel
	@$(GO) build -o bin/ ./test/chaos && bin/chaos -check
	@servers=$$(scripts/get-servers.sh) && bin/chaos -for $(CHAOS) -lasting $(LASTING) -seed $(SEED) -only '$(ONLY)' $(if $(SYNC),-sync) $(if $(SITES),-sites $(SITES:1=full)) $(if $(RS),-redis-sentinel) $$servers

.PHONY: test-compose
test-compose: ## deploy/compose with docker-compose; needs root, Debian and micromamba
	test/kube/lab.sh get
	test/kube/lab.sh compose

.PHONY: test-chart
test-chart: runner ## renders deploy/chart with Helm, and checks the GitHub workflows with actionlint; needs micromamba
	@scripts/get-chart-tools.sh
	bin/chart/bin/actionlint
	$(RUN) ./test/chart -args -helm $(CURDIR)/bin/chart/bin/helm

.PHONY: test-publish
test-publish: ## scripts/publish.sh against a registry on loopback; needs root, Debian and micromamba. ARCHES selects the images
	@scripts/get-chart-tools.sh
	@scripts/get-publish-tools.sh
	scripts/try-publish.sh

.PHONY: test-kube
test-kube: ## deploy/chart in a real Kubernetes while clients write; needs root, Debian and micromamba. USUAL=1 also tests Redis Sentinel and the migration from it
	test/kube/lab.sh get
	test/kube/lab.sh test $(if $(USUAL),-usual -test.run Usual,-test.skip Usual)

# only-tests turns a list of tests and subtests into the -run pattern that selects exactly those.
empty :=
space := $(empty) $(empty)
only-tests = $(subst $(space),|,$(foreach test,$(1),^$(subst /,$$/^,$(test))$$))

# The end-to-end tests in which server versions behave differently.
SERVER_TESTS := \
	TestMasterFailureCausesExactlyOneFailover/sigkill \
	TestMasterFailureCausesExactlyOneFailover/shutdown \
	TestOtherReplicaIsPromotedIfCandidateDies \
	TestGoRedisLeavesOldMasterAfterForcedFailover \
	TestSwitchoverLosesNoAcknowledgedWrite \
	TestReplicaTakesOverFromAOFAfterPowerLoss \
	TestRolesAreRestoredIfAllInstancesRestartAsMasters \
	TestReplicaTakesOverIfMasterRestartsEmpty \
	TestEmptyRestartIsDetectedDespiteEqualKeyCounts \
	TestLostWritesAreSavedToAFile \
	TestWritesJustBeforeDemotionAreSaved \
	TestFailoverToLaggingReplicaWaitsOnlyIfDataIsAtRisk \
	TestDeadlineOfWaitForMasterSurvivesLeaderChanges \
	TestEmptyInstanceBecomesMasterIfNoInstanceHasData \
	TestGroupWithoutAMasterRecoversOrIsExplained \
	TestStatusReportsClientErrors \
	TestZoneLabels

.PHONY: test-servers
test-servers: redis nft runner ## the core of e2e with six Redis and Valkey versions, which are fetched into bin/servers; needs micromamba
	@set -e; servers=$$(scripts/get-servers.sh --all); for dir in $$servers; do \
		$$dir/redis-server --version; \
		$(RUN) TEST_EXTENDED=1 PATH=$$dir:$$PATH -timeout 6m -run '$(call only-tests,$(SERVER_TESTS))' ./test/e2e; \
		$(RUN) TEST_EXTENDED=1 PATH=$$dir:$$PATH -timeout 6m -run '^TestData(Backup|Restore)' ./test/e2e; \
		$(RUN) TEST_EXTENDED=1 PATH=$$dir:$$PATH -timeout 6m -run '^TestRotatePassword' ./test/e2e; \
		$(RUN) TEST_EXTENDED=1 PATH=$$dir:$$PATH -timeout 6m -run '^Test(SwitchoversWithIOThreads|BlockedOldMaster|StuckFailover)' ./test/e2e; \
		case $$dir in *bullseye*) ;; *) $(RUN) TEST_EXTENDED=1 PATH=$$dir:$$PATH -timeout 6m -run '^TestRedisUsers' ./test/e2e;; esac; \
		$(RUN) TEST_EXTENDED=1 PATH=$$dir:$$PATH -run '^Test(DemotionKeepsOffsets|KeyPositionsMatchTheServer|RealEviction.*)$$' ./detector/redisconn; \
		$(RUN) TEST_EXTENDED=1 PATH=$$dir:$$PATH -run '^Test(Sync|Drain|Stop)' ./proxy; \
	done
	@set -e; for upgrade in bookworm-redis:trixie-redis trixie-valkey:sid-valkey; do \
		echo "roll from $${upgrade%:*} to $${upgrade#*:}"; \
		$(RUN) PATH=$(CURDIR)/bin/servers/$${upgrade%:*}:$$PATH E2E_NEWER=$(CURDIR)/bin/servers/$${upgrade#*:}/redis-server \
			TEST_EXTENDED=1 -timeout 6m -run '^TestRollRestartsHostsUnderWrites$$' ./test/e2e; \
	done
	@set -e; for upgrade in bullseye-redis:bookworm-redis trixie-valkey:sid-valkey; do \
		echo "synchronous mode and backups from $${upgrade%:*} to $${upgrade#*:}"; \
		$(RUN) PATH=$(CURDIR)/bin/servers/$${upgrade%:*}:$$PATH E2E_NEWER=$(CURDIR)/bin/servers/$${upgrade#*:}/redis-server \
			TEST_EXTENDED=1 -timeout 6m -run '^TestSync(OlderMembers|Upgrade|RejectedCommands)$$|FileOfNewerServer$$' ./test/e2e; \
	done
	@set -e; for newer in trixie-redis sid-valkey; do \
		echo "Redis users with bookworm-redis and $$newer"; \
		$(RUN) PATH=$(CURDIR)/bin/servers/bookworm-redis:$$PATH E2E_NEWER=$(CURDIR)/bin/servers/$$newer/redis-server \
			TEST_EXTENDED=1 -timeout 6m -run '^TestRedisUsersIn|^TestRotatePasswordInMixedGroup$$' ./test/e2e; \
	done
	@$(RUN) E2E_SERVERS=$(CURDIR)/bin/servers TEST_EXTENDED=1 -timeout 6m -run '^TestReleases' ./test/e2e

# The benchmark is built first, because go run would replace its exit code with 1.
BENCH := bin/test/bench
.PHONY: bench-program
bench-program: redis
	@$(GO) build -o $(BENCH) ./test/bench

.PHONY: bench
bench: bench-program ## measures many masters against the previous release and redis-sentinel, for docs/reference/benchmarks.md; RUNS=3 by default, ONLY selects one experiment, NODES=1 monitors the 9,000 masters with one node
	@GO=$(GO) PROGRAMS='sentineld sentinelctl' scripts/get-releases.sh v0.16.0
	$(BENCH) -scale -previous bin/releases/v0.16.0 -rounds $(or $(RUNS),3) -nodes $(or $(NODES),3) -only '$(ONLY)' -write docs/reference/benchmarks.md

.PHONY: bench-failover
bench-failover: bench-program ## measures failover times, for docs/reference/benchmarks.md; ROUNDS=20 by default
	$(BENCH) -rounds $(or $(ROUNDS),20) -write docs/reference/benchmarks.md

.PHONY: bench-protocol
bench-protocol: bench-program ## measures the Sentinel protocol against redis-sentinel, for docs/reference/benchmarks.md; ROUNDS=20 by default
	$(BENCH) -protocol -rounds $(or $(ROUNDS),20) -write docs/reference/benchmarks.md

.PHONY: bench-crash
bench-crash: bench-program ## a writer's outage with crash-after-milliseconds, into docs/reference/benchmarks.md; ROUNDS=20 by default
	$(BENCH) -crash -rounds $(or $(ROUNDS),20) -write docs/reference/benchmarks.md

.PHONY: bench-switchover
bench-switchover: bench-program ## measures the write outage of switchovers, for docs/reference/benchmarks.md; ROUNDS=20 by default
	$(BENCH) -switchover -rounds $(or $(ROUNDS),20) -write docs/reference/benchmarks.md

.PHONY: bench-proxy
bench-proxy: bench-program clients ## measures the proxy against HAProxy and in synchronous mode, for docs/reference/benchmarks.md; ROUNDS=5 by default
	$(BENCH) -proxy -rounds $(or $(ROUNDS),5) -write docs/reference/benchmarks.md

.PHONY: mutants
mutants: redis ## deliberate faults, one at a time, each of which a test must catch; writes test/mutants/README.md. ONLY=text for some
	$(GO) run ./test/mutants -only '$(ONLY)'

.PHONY: fuzz
# By default, Go minimizes each input that adds coverage for up to a minute, which can use up all of FUZZTIME.
fuzz: ## each fuzz target for FUZZTIME
	@set -e; files=$$(git grep --untracked -l '^func Fuzz' -- '*_test.go'); for file in $$files; do \
		pkg=./$$(dirname $$file); \
		for target in $$(sed -n 's/^func \(Fuzz[^(]*\)(.*/\1/p' $$file); do \
			echo "$$pkg $$target"; \
			$(GO) test -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 20x $$pkg; \
		done; \
	done

.PHONY: fmt
fmt: ## formats the Go and protobuf code
	$(LINT) fmt ./...
	$(BUF) format -w

.PHONY: lint
lint: ## runs the linters for Go, protobuf, shell, systemd units and Ansible
	$(LINT) run ./...
	$(LINT) fmt --diff ./...
	$(BUF) lint
	@! git grep -nE '^(<<<<<<<|>>>>>>>) ' # what a merge left behind
	@for f in .ci/run scripts/*.sh test/kube/*.sh; do bash -n $$f; done
	@for f in deploy/packages/preinstall deploy/packages/deb/* deploy/packages/rpm/*; do sh -n $$f; done
	@scripts/check-units.sh
	@scripts/check-ansible.sh

.PHONY: proto
proto: ## regenerates the committed protobuf code
	$(BUF) generate

.PHONY: proto-check
proto-check: ## fails if the generated code is outdated
	@tmp=$$(mktemp -d) && trap 'rm -rf "$$tmp"' EXIT && $(BUF) generate -o "$$tmp" && \
	for f in $$(cd "$$tmp" && find . -name '*.go'); do diff -u "$$f" "$$tmp/$$f" || exit 1; done && \
	for f in $$(find ./proto -name '*.pb.go'); do \
		test -e "$$tmp/$$f" || { echo "$$f is generated from nothing" >&2; exit 1; }; \
	done

.PHONY: dashboard
dashboard: ## builds the committed dashboard files from their TypeScript; needs Node.js 26
	@scripts/build-dashboard.sh

.PHONY: dashboard-check
dashboard-check: ## fails if the dashboard files or the screenshots are outdated
	@tmp=$$(mktemp -d) && trap 'rm -rf "$$tmp"' EXIT && scripts/build-dashboard.sh "$$tmp" && \
	diff -rq "$$tmp" api/web/dashboard/page || { echo "api/web/dashboard/page is not built from api/web/dashboard/ui as it is: make dashboard" >&2; exit 1; }
	@cd api/web/dashboard/page && sha256sum --quiet -c $(CURDIR)/docs/images/page.sha256 || { echo "docs/images shows another page than api/web/dashboard/page: make pictures" >&2; exit 1; }

.PHONY: api-check
api-check: ## fails if a public Go package has lost or changed an exported name since v0.16.0
	@GO='$(GO)' scripts/check-api.sh

.PHONY: tidy-check
tidy-check: ## fails if go.mod or go.sum is not tidy
	$(GO) mod tidy -diff

.PHONY: check
check: test lint proto-check tidy-check ## runs make test and make lint, and checks the generated code and go.mod

.PHONY: clean
clean: ## removes bin/ and dist/
	rm -rf bin dist

# describe prints the targets that match a pattern, each with the text after its "##".
describe = sed -nE 's/^($(1)):.*\#\# /\1\t/p' Makefile | expand -t 22
EVERYDAY := build demo test test-units e2e fmt lint check proto docs

.PHONY: help
help: ## lists the everyday targets
	@for target in $(EVERYDAY); do $(call describe,'$$target'); done
	@printf '\n"make help-all" lists all targets.\n'

.PHONY: help-all
help-all: ## lists all targets
	@$(call describe,[a-z0-9-]+)

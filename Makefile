# Everything that a user or a developer runs. `make demo` needs Go alone; the other
# targets install what they need through `make setup` (as root, for apt-get).
GO      ?= go
SECONDS ?= 60
SEEDS   ?= 1000
MINUTES ?= 30
LOSSES  ?= 50
BUDGET  ?= 2000
# Random runs start from a new seed unless one is given. The command that make prints names it.
ifndef SEED
SEED    := $(shell shuf -i 1000000-2000000000 -n 1)
endif
JOBS    ?= 0
IMAGES  ?= 100000
SKIP    ?=
FOR     ?= 0
MUTANT  ?=
CACHE   := .cache
BIN     := $(CACHE)/bin
LINT    := $(BIN)/golangci-lint
LINT_VERSION := v2.12.0
PROTON  := $(CACHE)/proton
PROTON_VERSION := 0.40.0
RHEA    := $(CACHE)/rhea
SHARED  := ../shared

# Without paths in the build, every clone and every exported release shares one build cache. Tests skip
# go vet, because "make lint" runs all of its checks.
export GOFLAGS := $(filter-out -trimpath -vet=off,$(shell $(GO) env GOFLAGS)) -trimpath -vet=off
# The JVMs of set-up and tests live for seconds, too short for the optimizing compiler to pay off.
QUICK_JVM := -XX:TieredStopAtLevel=1 -XX:+UseSerialGC
export MAVEN_OPTS ?= $(QUICK_JVM)
interop suites: export JDK_JAVA_OPTIONS ?= $(QUICK_JVM)

.PHONY: boot compare dist packaging vuln guides all amqp guarantees build demo test unit interop check lint fmt fuzz bench jms setup invariants sim mutants clean suites faults soak power tools databases replay qemu

all: build

build: ## the binary, bin/oncemq
	$(GO) build -o bin/oncemq ./cmd/oncemq

demo: ## the main job: 60 s of transactions under kill -9
	$(GO) run ./cmd/oncemq demo --duration 60s

setup: setup-tests ## all that the tests and the linters need

setup-tests: jms spring $(PROTON)/ready $(RHEA)/ready tools databases $(BIN)/promtool ## what the tests need beyond Go: a JDK and Maven, Qpid JMS, Spring Boot, python-proton, Node.js and rhea, tools for faults, two databases, promtool
	cd test && $(GO) mod download

$(PROTON)/ready:
	@command -v python3 >/dev/null && python3 -c 'import venv, ensurepip' 2>/dev/null || { apt-get update -qq && apt-get install -y -qq python3 python3-venv python3-pip; }
	python3 -m venv $(PROTON)
	$(PROTON)/bin/pip install -q --disable-pip-version-check "python-qpid-proton==$(PROTON_VERSION)"
	touch $@

$(RHEA)/ready: test/rhea/package.json
	@command -v node >/dev/null && command -v npm >/dev/null || { apt-get update -qq && apt-get install -y -qq nodejs npm; }
	mkdir -p $(RHEA) && cp test/rhea/package.json $(RHEA)/
	npm install --prefix $(RHEA) --silent --no-audit --no-fund
	touch $@

tools: ## what test/faults makes faults with, and what the guides use
	@for p in strace mkfs.ext4 ip ss openssl curl; do command -v $$p; done | wc -l | grep -q 6 || { apt-get update -qq && apt-get install -y -qq strace e2fsprogs iproute2 openssl curl; }

databases: ## the servers of PostgreSQL and MariaDB with Galera, which tests start for themselves
	@ls /usr/lib/postgresql/*/bin/initdb /usr/sbin/mariadbd /usr/lib/galera/libgalera_smm.so >/dev/null 2>&1 || { apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends postgresql mariadb-server-core galera-4; }

jms: test/jms/target/ready ## the JMS layer, the programs of test/jms and Qpid JMS itself

test/jms/target/ready: test/jms/pom.xml $(wildcard test/jms/src/main/java/oncemq/*.java jms/pom.xml jms/*/pom.xml jms/src/main/java/io/github/oncemq/jms/*.java)
	@command -v mvn >/dev/null && command -v javac >/dev/null || { apt-get update -qq && apt-get install -y -qq openjdk-17-jdk-headless maven; }
	cd jms && mvn -q -B package dependency:copy-dependencies
	cd test/jms && mvn -q -B package
	touch $@

.PHONY: spring
spring: examples/spring/target/ready ## the Spring Boot example; installs the JMS layer in the local Maven repository

examples/spring/target/ready: test/jms/target/ready examples/spring/pom.xml $(shell find examples/spring/src -type f)
	rm -rf examples/spring/target
	cd jms && mvn -q -B -pl jakarta -am install
	cd examples/spring && mvn -q -B compile dependency:copy-dependencies -DoutputDirectory=target/lib -DincludeScope=runtime
	touch $@

# These packages start no goroutines, so the race detector would only slow their own tests down. It sees them where
# goroutines drive them: in the tests of server, replica, node and the client.
STEPS := /internal/(broker|client|cluster/backup|gateway|message|protocol|sim)(/.*)?$$
# The same goes for these seeded tests, which drive a replica or a store from one goroutine. "make long" runs them
# with the race detector too.
SEEDED       := '^Test(SmallDiskAlwaysAcceptsSendsAgain|MembersUnderCrashes|CrashImages|CrashWhile(Installing|Healing|Mending)|InspectFindsFlips)$$'
SEEDED_WHERE := ./internal/cluster/replica ./internal/storage/datadir ./internal/storage/repair

# The step tests read no clock, so they run at the lowest priority, on the CPU time that the others leave. The tests
# with the race detector have nodes with short election time-outs, so they don't share the disk with the processes.
.PHONY: setup-tests test-after-setup test-steps test-race long test-nextlevel mutants-short
test: ## all tests; sets everything up itself
	$(MAKE) -j2 -k test-steps test-after-setup

test-after-setup:
	$(MAKE) -j1 setup-tests
	$(MAKE) -j1 -k interop test-race

unit: test-steps test-race ## the tests of the module; with the race detector where there are goroutines

test-steps:
	nice -n 19 $(GO) test -count=1 -timeout 30m $$($(GO) list ./... | grep -E '$(STEPS)')
	nice -n 19 $(GO) test -count=1 -timeout 30m -run $(SEEDED) $(SEEDED_WHERE)

# The two slowest packages mostly wait, so they start first and the others run beside them.
test-race:
	GORACE=atexit_sleep_ms=0 $(GO) test -race -count=1 -p 4 -timeout 30m -skip $(SEEDED) \
		./internal/cluster/replica ./internal/node $$($(GO) list ./... | grep -vE '$(STEPS)')
	$(GO) test -count=1 -run TestBudget ./internal/node # the race detector allocates

interop: ## other people's clients and faults that need processes, against the real binary
	cd test && ONCEMQ_SETUP=1 $(GO) test -count=1 -p 2 -parallel 3 -timeout 30m \
		$$($(GO) list ./... | grep -vE '/test/(compat|install)$$')

long: setup ## the long forms of all checks, one after the other; takes several hours, as root
	$(GO) test -race -count=1 -timeout 0 -run $(SEEDED) $(SEEDED_WHERE)
	$(GO) test ./internal/sim -run OneWay -all-patterns -count=1 -timeout 0
	$(MAKE) -j1 sim model mutants crash small-disk SEEDS=200000 SEED=$(SEED)
	cd test && ONCEMQ_SETUP=1 ONCEMQ_LONG=1 $(GO) test -count=1 -p 1 -parallel 1 -timeout 0 . ./clients/... ./cluster ./console ./database ./xa ./failover
	$(MAKE) -j1 prometheus differential faults soak power fuzz replay appservers SEED=$(SEED)
	$(MAKE) compare COMPARE="-out $(CACHE)/benchmarks"

.PHONY: model crash
model: ## the reference model of queues and the isolation of users, with 20,000 and 10,000 histories from SEED on
	$(GO) test ./internal/broker/state/reference -count=1 -timeout 0 -model.seed=$(SEED) -model.seeds=20000
	$(GO) test ./internal/admin ./internal/protocol/*/frontend -count=1 -timeout 0 -run StayWithinTheirGrants -isolation.seed=$(SEED) -isolation.seeds=10000

faults: ## every row of docs/internals/testing/faults.md that needs real processes, disks and sockets; as root for most
	cd test && ONCEMQ_LONG=1 ONCEMQ_SOAK_MINUTES=1 $(GO) test -v -count=1 -parallel 1 -timeout 90m ./faults

soak: ## the nemesis: faults by twos and threes, MINUTES long, as SEED says
	cd test && ONCEMQ_LONG=1 ONCEMQ_SOAK_MINUTES=$(MINUTES) ONCEMQ_SEED=$(SEED) $(GO) test -v -count=1 -timeout 0 -run Row104 ./faults

power: ## all three nodes lose their power at once, LOSSES times, under load
	cd test && ONCEMQ_LOSSES=$(LOSSES) $(GO) test -v -count=1 -timeout 0 -run Row38 ./faults

invariants: ## the tests of all that reads frames, with buffers overwritten as soon as nobody may look at them any more
	$(GO) test -tags invariants -count=1 -timeout 20m . \
		$(addprefix ./internal/,protocol/amqp protocol/amqp/engine gateway protocol/amqp/frontend client server cli/export sim node)

$(LINT):
	GOBIN=$(CURDIR)/$(BIN) $(GO) install github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$(LINT_VERSION)

fmt: $(LINT) ## gofumpt and gci
	$(LINT) fmt ./...

sim: ## whole clusters under faults: SEEDS worlds from SEED on, with FOR=5m as many of them as fit; SEEDS=1 prints one's transcript
	cd test && $(GO) test ./sim -run 'TestSeeds$$' -count=1 -timeout 0 -v -seeds $(SEEDS) -seed $(SEED) -jobs $(JOBS) -without '$(SKIP)' -for $(FOR)

# One mutant of each kind of rule: durability, commit, redelivery, fencing, duplicates and liveness.
SOME_MUTANTS := log-not-synced,half-a-commit,rollback-keeps-deliveries,any-epoch,duplicate-id-not-compared,one-way-node-keeps-its-epoch

mutants-short: ## the mutants that the scripted scenarios find, and a few that random seeds must find
	$(GO) test -tags mutants ./internal/sim -run 'TestScenariosFind' -count=1
	cd test && $(GO) test -tags mutants ./sim -run 'Mutants$$' -count=1 -v -budget 500 -mutant $(SOME_MUTANTS)

mutants: ## faults built in on purpose, each to be found by the simulator within BUDGET seeds; and by its interleavings
	$(GO) test -tags mutants ./internal/sim -run 'TestScenariosFind' -count=1
	$(GO) test -tags mutants ./internal/cluster/replica -run 'TestMembersFindMutants|TestSmallDiskTestFinds' -count=1
	$(GO) test -tags mutants ./internal/storage/repair -run 'TestMendFindsMutants' -count=1
	$(GO) test -tags mutants ./internal/storage/kv -run 'TestValueFileTestsFindMutants' -count=1
	$(GO) test -tags mutants ./internal/storage/datadir -run 'TestCrashImagesFind' -count=1 -timeout 0 -v
	cd test && $(GO) test -tags mutants ./sim -run 'Mutants$$' -count=1 -timeout 0 -v -budget $(BUDGET) -mutant '$(MUTANT)'

VERSION ?=
TAPES   := $(CURDIR)/$(CACHE)/replay
V3      := $(shell grep -qw bmi2 /proc/cpuinfo 2>/dev/null && grep -qw fma /proc/cpuinfo && grep -qw avx2 /proc/cpuinfo || echo -exec "'qemu-x86_64-static -cpu max'")
ARM     := $(if $(filter arm64 aarch64,$(shell uname -m)),,-exec qemu-aarch64-static)
AMD     := $(if $(filter x86_64 amd64,$(shell uname -m)),,-exec "qemu-x86_64-static -cpu max")

.PHONY: record fixtures
record: ## records the two replay logs of release VERSION (docs/internals/releasing.md)
	@test -n "$(VERSION)" || { echo "make record VERSION=v0.4.0"; exit 2; }
	@test ! -e internal/broker/state/testdata/logs/$(VERSION).log.gz || { echo "$(VERSION) is recorded already"; exit 2; }
	$(GO) test ./internal/broker/state -skip TestReleasedLogs -count=1 -record testdata/logs/$(VERSION).log.gz -scenarios testdata/logs/$(VERSION)-scenarios.log.gz

fixtures: ## writes the data fixtures of release VERSION with the binary of its COMMIT
	@test -n "$(VERSION)" -a -n "$(COMMIT)" || { echo "make fixtures VERSION=v0.4.0 COMMIT=abc1234"; exit 2; }
	cd test && $(GO) test ./fixtures -run TestGenerate -count=1 -version $(VERSION) -commit $(COMMIT)

replay: qemu test-nextlevel ## the recorded logs of the releases, and one of now, on amd64, amd64 v3 and arm64: the same digests; and the next level's tests
	mkdir -p $(TAPES)
	$(GO) test ./internal/broker/state -run 'TestRecord$$' -count=1 -record $(TAPES)/now.log.gz
	GOARCH=amd64 GOAMD64=v1 $(GO) test $(AMD) ./internal/broker/state -run 'TestReplay$$' -count=1 -logs $(TAPES)
	GOARCH=amd64 GOAMD64=v3 $(GO) test $(AMD) $(if $(AMD),,$(V3)) ./internal/broker/state -run 'TestReplay$$' -count=1 -logs $(TAPES)
	GOARCH=arm64 $(GO) test -vet=off $(ARM) ./internal/broker/state -run 'TestReplay$$' -count=1 -logs $(TAPES)

test-nextlevel: ## the tests of a binary that knows one more feature level
	$(GO) test -tags nextlevel ./internal/broker/state -run 'Level|Finalize|Next|Unknown|Replay' -count=1

qemu: ## what runs the other architecture's tests
	@command -v qemu-aarch64-static >/dev/null && command -v qemu-x86_64-static >/dev/null || { apt-get update -qq && apt-get install -y -qq qemu-user-static; }

crash: ## power loss behind every write, sync and name of a node's directory, log and Pebble together: IMAGES of them from world SEED on
	$(GO) test ./internal/storage/datadir -run 'TestCrashImages$$' -count=1 -timeout 0 -v -images $(IMAGES) -seed $(SEED)

.PHONY: small-disk
small-disk: ## one node fills and frees a small simulated disk: 500 seeds from SEED on, then 10 on the smallest real size
	$(GO) test ./internal/cluster/replica -run TestSmallDiskAlways -count=1 -timeout 0 -disk.seed $(SEED) -disk.seeds 500
	$(GO) test ./internal/cluster/replica -run TestSmallDiskAlways -count=1 -timeout 0 -disk.seed $(SEED) -disk.seeds 10 -disk.mib 240

check: lint unit invariants ## what a commit has to pass
	$(MAKE) fuzz SECONDS=10

amqp: setup ## docs/internals/testing/conformance.md: what a client may rely on, the tests that show it, and what becomes of them now
	cd test && $(GO) run ./rows

guarantees: setup ## docs/internals/testing/guarantees.md: what becomes of the tests of each promise now
	cd test && $(GO) run ./rows -guarantees

fuzz: ## every fuzz target in turn, SECONDS each
	@GO=$(GO) sh test/fuzz.sh $(SECONDS)

bench: build ## the bench table on three nodes of this machine
	bin/oncemq bench all

PEERS   ?= $(CURDIR)/$(CACHE)/peers
COMPARE ?=

$(PEERS)/versions: test/compare/install.sh | jms
	sh test/compare/install.sh $(PEERS)

compare: build jms clients tools $(PEERS:=/versions) ## docs/reference/benchmarks.md, in about an hour, as root; COMPARE=-help lists its flags, PEERS= leaves the peers out
	cd test && $(GO) build -o ../$(BIN)/compare ./compare
	unshare --net --pid --mount-proc --kill-child sh -c 'ip link set lo up && exec $(BIN)/compare -peers "$(PEERS)" $(COMPARE)'

suites: build ## other people's suites, where they lie beside the project
	@sh test/suites.sh $(SHARED)/suites

$(BIN)/promtool: # out of Debian's package, which would start a server if it were installed
	mkdir -p $(BIN) && cd $(CACHE) && { apt-get download -qq prometheus || { apt-get update -qq && apt-get download -qq prometheus; }; }
	dpkg-deb --fsys-tarfile $(CACHE)/prometheus_*.deb | tar -x -C $(BIN) --strip-components 3 ./usr/bin/promtool

.PHONY: prometheus
prometheus: $(BIN)/promtool ## the dashboard's queries and the alerts in a real Prometheus, while nodes go down
	dpkg-deb --fsys-tarfile $(CACHE)/prometheus_*.deb | tar -x -C $(BIN) --strip-components 3 ./usr/bin/prometheus
	cd test && PATH="$(abspath $(BIN)):$$PATH" ONCEMQ_LONG=1 $(GO) test -v -count=1 ./watch

.PHONY: reference
reference: ## regenerates docs/openapi.json and the settings, commands, metrics and errors in docs/reference
	$(GO) test -count=1 ./internal/cli ./internal/admin -run 'TestReference|TestOpenAPI' -rewrite

guides: tools $(BIN)/promtool ## the guides and the examples of --help with their transcripts, the access tables, the canary, metrics
	cd test && ONCEMQ_SETUP=1 $(GO) test -v -count=1 -timeout 30m ./operate

WITH := GOBIN="$(CURDIR)/$(BIN)" PATH="$(CURDIR)/$(BIN):$(CURDIR)/$(CACHE)/containers/bin:$$PATH"

$(BIN)/nfpm:
	$(WITH) GOARCH= $(GO) install github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.43.0

$(BIN)/cyclonedx-gomod:
	$(WITH) GOARCH= $(GO) install github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0

dist: $(BIN)/nfpm $(BIN)/cyclonedx-gomod ## dist/: static binary, Debian package, SBOM; of VERSION, or what git says
	$(WITH) VERSION=$(VERSION) sh packaging/dist.sh

packaging: dist tools ## checks those, the unit, and, where there are helm and docker-compose or a micromamba to bring them, chart and compose file
	@test -d $(CACHE)/containers || ! command -v micromamba >/dev/null || micromamba create -q -y -p $(CURDIR)/$(CACHE)/containers -c conda-forge kubernetes-helm docker-compose
	$(WITH) bash packaging/check.sh

boot: dist ## the package and its unit under a real systemd, in a container; as root
	bash packaging/boot.sh

VULNDB ?= https://vuln.go.dev

vuln: tools ## govulncheck, where its database can be reached
	@if curl -fs --max-time 10 -o /dev/null $(VULNDB)/index/db.json; then $(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0 -db $(VULNDB) ./...; \
	else echo "govulncheck: skipped, $(VULNDB) can't be reached"; fi

clean:
	rm -rf bin dist $(CACHE) test/jms/target jms/target jms/*/target examples/*/target test/clients/target

include test/lint/lint.mk
include test/compat/compat.mk
include test/console/console.mk
include test/clients/clients.mk

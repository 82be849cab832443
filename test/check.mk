# The fast form of the tests, and the rest of .ci/run. The top-level Makefile includes this file.

# This program shows the progress, and ends with a summary. Give its "test" each flag as -NAME=VALUE.
REPORT := $(CACHE)/report
TEST   := $(CURDIR)/$(REPORT) test -count=1 -timeout=30m $(TEST_FLAGS)
# The tag "mangle" overwrites each buffer of frames when it is released, which exposes a forgotten copy.
RACE   := CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 $(TEST) -race -tags=mangle
# Checkouts share their tools, so only one of them may install at a time.
ONE_SETUP := mkdir -p $(BIN) && flock --close $(BIN)
AS_ROOT := $(filter 0,$(shell id -u))

$(REPORT): $(wildcard test/harness/report/*.go test/harness/checkout/*.go)
	@$(GO) -C test build -o $(CURDIR)/$@ ./harness/report

# The race detector makes a package's tests several times slower, so it runs only where they or the package start a
# goroutine. It sees the other packages where goroutines drive them: in the tests of server, replica, node and the client.
PACKAGES   = $(patsubst %/,%,$(sort $(dir $(shell find . -name '*_test.go' -not -path './test/*' -not -path './.*' \
	-not -path './packaging/*' -not -path '*/testdata/*'))))
CONCURRENT = $(patsubst %/,%,$(sort $(dir $(shell grep -lE '^\s*go [a-z]|\.Go\b|AfterFunc' $(PACKAGES:=/*.go)))))
# These packages and tests do much work on one goroutine, move many megabytes, or hash many passwords.
# The fast form runs them without the race detector.
HEAVY       := $(addprefix ./internal/,broker/state cli cli/bench cli/demo cluster/fsck storage/datadir storage/wal)
HEAVY_TESTS := \
	TestAClusterWithoutTheSecretIsNotCreatedAgain TestBackupRestoresIntoClustersOfOtherSizes \
	TestBackupWithAFlippedBitIsRejected TestBackupWithReorderedBlocksIsRejected TestInterruptedRestoreIsNeverUsed \
	TestBodiesAreWrittenOnce TestBufferAndPebbleMatchTheModel \
	TestClusterFormsAgainIfItsCreatorIsLostBeforeOthersVote TestClusterFormsReplacesALostVolumeAndGrows \
	TestConsumerThatDoesNotReadKeepsItsConnection TestDeletedRangesFreeTheDisk TestDevNodeAcceptsAnyNameAndPassword \
	TestDiscardedOutputIsLogged TestEchoFlood TestEveryEventHasACodeAndAPage TestExportAndImport \
	TestFrozenClientThatIsNotReadIsDroppedUnlessItsSocketIsFull TestLeadershipReachesAHealthyNodePastTwoFaultyOnes \
	TestFullNodeSkipsPurgedMessages TestLostBlockOfAManifestIsDamageOnlyBeforeAnotherRecord TestMembersUnderCrashes \
	TestNodeRecoversFromAnyCorruption TestPartsOverBrokenStreams TestPresettledMessageThatIsCutShortStaysInItsQueue \
	TestRecoverWithoutLeader TestRefusalsAreLogged TestRunsMatchTheModel TestScatteredChangesShareWritesOfRuns \
	TestSchedulerKeepsEachConnectionsOrderAndAnswersEveryBody TestScrubState \
	TestSlowConsumerGetsWhatWasConsumedBeforeTheEnd TestSmallDiskAlwaysAcceptsSendsAgain TestStepperIsDeterministic \
	TestStrayNodeHaltsAndJoinsOnceItIsEmpty TestTruncatedBackupIsRejected TestUsersAreRefused
HEAVY_NAMES := '^($(subst $() ,|,$(HEAVY_TESTS)))$$'
HEAVY_WHERE := $(addprefix ./internal/,cluster/backup cluster/replica storage/kv admin/events node server)
RACED        = $(filter-out $(HEAVY),$(CONCURRENT))
# These read frames of AMQP on one goroutine.
FRAMES       = $(filter $(addprefix ./internal/,client gateway% protocol/amqp% sim bridge),$(PACKAGES))
# These inject faults or wait for time-outs. Whole clusters still run in oncetest's tests.
SLOW        := $(addprefix ./internal/,sim% cluster/replica node server storage/datadir)

# Every package of tests under test/, as in clients/qpid.
TEST_PACKAGES := $(sort $(patsubst test/%/,%,$(dir $(wildcard test/*/*/*_test.go))))

quick: ## Start here: test the product in a few minutes; needs only Go
	$(GO) test -short -p 4 $(filter-out $(SLOW),$(PACKAGES))
	$(GO) -C test test ./release/repository

define TEST_PLAN
"make test" runs every test in its fast form. On two cores that takes about 12 minutes, and about
20 more the first time. It needs about 12 GiB of free disk space, and up to 8 GiB for tools and caches.
"make quick" runs most unit tests, and installs nothing.

It first installs what is missing of these:
$(if $(AS_ROOT),  with apt-get   gcc; git; a JDK and Maven; Python; Node.js; Chromium; PostgreSQL; OpenLDAP; strace and other small tools,  no system packages, because you are not root; the summary lists the tests that this skips)
  in your home   Go modules and Maven artifacts; in .cache/oncemq, JMS clients, Python and npm packages, and promtool

endef

test: $(REPORT) ## Start here: install the tests' tools, and run all tests in their fast form
	$(info $(TEST_PLAN))
	@$(REPORT) run $(MAKE) --no-print-directory -s -j2 -k test-after-setup test-unit-after-setup

# Without root, the set-up cannot install system packages. The tests that need one, or root itself, then skip
# themselves. With root, ONCEMQ_SETUP makes a missing tool a failure.
ifdef AS_ROOT
set_up = $(ONE_SETUP) $(REPORT) make $(1)
else
set_up = echo 'Setting up what needs no root; the output is in $(CACHE)/$(1).log.'; \
	$(ONE_SETUP) env MAKEFLAGS= $(MAKE) -k $(1) >$(CACHE)/$(1).log 2>&1 || \
	sed -nE 's/.*\*\*\* \[.*: (.*)\] Error.*/skipped: set-up of \1/p' $(CACHE)/$(1).log
endif

# The unit tests wait only for their own tools, and run beside the rest of the set-up.
test-first-setup: $(REPORT)
	@$(call set_up,setup-unit)

test-unit-after-setup: test-first-setup
	@$(MAKE) test-unit

test-after-setup: test-first-setup
	@$(call set_up,setup-tests)
	@$(MAKE) test-processes

test-processes: export JDK_JAVA_OPTIONS ?= $(QUICK_JVM)
# Without ONCEMQ, each package would spend seconds on finding out that the binary is up to date.
TEST_BINARY := $(CURDIR)/$(CACHE)/test-bin/oncemq
test-processes: export ONCEMQ ?= $(TEST_BINARY)
test-processes: $(REPORT) ## Parts of the check: run the tests under test/, against the real binary
	$(GO) build -ldflags=-s -o $(TEST_BINARY) ./cmd/oncemq
	cd test && ONCEMQ_SETUP=$(if $(AS_ROOT),1) $(TEST) -p=3 -parallel=3 \
		$(addprefix ./,$(filter-out release/compat release/install,$(TEST_PACKAGES)))

test-unit: $(REPORT) ## Parts of the check: test the product's module, with the race detector where there are goroutines
	@$(REPORT) run $(MAKE) -k test-race test-steps test-frames test-without-race

test-race: $(REPORT)
	$(RACE) -p=2 -skip=$(HEAVY_NAMES) $(RACED)

test-steps: $(REPORT)
	$(TEST) -p=2 $(filter-out $(RACED) $(FRAMES),$(PACKAGES))

test-frames: $(REPORT)
	$(TEST) -p=2 -tags=mangle $(FRAMES)

# TestBudget counts allocations, and the race detector allocates.
test-without-race: $(REPORT)
	$(TEST) -p=2 -run=$(HEAVY_NAMES)'|^TestBudget' $(HEAVY_WHERE)

test-invariants: test-frames test-race ## Parts of the check: test the packages that read frames, overwriting each buffer when it is released

check: lint test-unit ## Parts of the check: before a pull request: lint, test-unit and 10 s of each fuzz target
	$(MAKE) fuzz SECONDS=10

test-busy: ## Parts of the check: run "make test" beside four busy loops, to find tests that depend on the machine's speed
	@for loop in 1 2 3 4; do sh -c 'while :; do :; done' & loops="$$loops $$!"; done; \
		trap 'kill $$loops' EXIT; trap 'exit 1' INT TERM; $(MAKE) test

# .ci/run runs the seeds beside everything else, at the lowest priority. They only need a CPU, and take what is idle.
ci-seeds: $(REPORT)
	@$(REPORT) make test-seeds-short test-mutants-short

# These run after "make test", in two lanes. The linters may rebuild the jars that the checks of a release read.
ci-after: $(REPORT)
	@$(ONE_SETUP) $(REPORT) make setup-lint setup-compat
	@$(MAKE) -j2 -k ci/lint ci/test-demo ci/check-vulnerabilities; failed=$$?; \
		$(MAKE) -j2 -k ci/test-compat-last ci/test-package-short && exit $$failed
ci/%:
	@$(REPORT) make $*

test-package-short: test-packaging test-deb

test-seeds-short:
	$(MAKE) sim SEEDS=1000 SEED=1

# Exit code 2 says that the demo has found losses or duplicates. It then keeps its data.
test-demo: build ## Parts of the check: run a short demo, and one with safety off, which must find losses or duplicates
	bin/oncemq demo --duration 15s --rate 200 --seed 1 --json
	dir=$$(mktemp -d) || exit; \
		bin/oncemq demo --duration 20s --seed 7 --safety off --json --dir "$$dir"; \
		test $$? = 2 && rm -r "$$dir"

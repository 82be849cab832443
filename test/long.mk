# The long forms of the checks, in parts that are each sized for at most 20 minutes on two idle cores. Most need root.
# The top-level Makefile includes this file, and the nightly CI job runs each part on a machine of its own.

# numbered lists the parts NAME-1 to NAME-COUNT.
numbered = $(addprefix $(1)-,$(shell seq $(2)))

# These tests under test/ take ten minutes or more, so each is a part.
ALONE_guarantees/database := TestDemoWithADatabase TestGoExampleBooksEachPaymentOnce TestJavaExampleBooksEachPaymentOnce \
	TestPythonExampleBooksEachPaymentOnce TestSpringExampleBooksEachPaymentOnce TestExampleSpringArtemis \
	TestPaymentsAreBookedOnceWithStockClients TestJTARecoversOnAnotherNode
ALONE_clients/stock       := TestOpenMQSamplesSurviveTheirNode
ALONE_operations/bridge   := TestMessagesCrossOnceAndInOrderThroughKills

# These packages need several parts for their other tests, each of which takes every nth test.
SHARES_clients/activemq      := 6
SHARES_clients/features      := 2
SHARES_clients/stock         := 2
SHARES_guarantees/database   := 2
SHARES_guarantees/delivery   := 2
SHARES_guarantees/faults     := 8
SHARES_guarantees/workers    := 2
SHARES_operations/bridge     := 2
SHARES_operations/deployment := 2
SHARES_operations/migrate    := 3

# Every package of tests has a part, or several, such as long/clients/qpid and long/guarantees/faults/1.
# The exceptions have their own set-up, in test-prometheus, test-kubernetes and test-guards.
LONG_PACKAGES := $(filter-out operations/monitoring operations/kubernetes release/guards,$(TEST_PACKAGES))
split-parts    = $(addprefix long/$(1)/,$(shell seq $(SHARES_$(1))) $(ALONE_$(1)))
parts-of       = $(foreach p,$(1),$(if $(SHARES_$(p)),$(call split-parts,$(p)),long/$(p)))

LONG_BENCH = $(addprefix long-bench-,peers failover clients shapes tls distance distance-jms storage overload curves \
	backlog cliffs round-trips memory leftovers)
LONG_PARTS = long-steps long-race $(call parts-of,$(LONG_PACKAGES)) \
	$(call numbered,long-sim,8) long-model long-links long-operators long-sim-bridges long-sim-standby \
	long-mutants-scripted $(call numbered,long-mutants,3) \
	test-crash-images test-small-disk long-heavy-race long-soak-faults test-power-loss long-forwarding \
	$(addprefix long-differential-,artemis openmq activemq) $(call numbered,long-fuzz,4) \
	test-external test-keycloak test-samba test-haproxy test-guards test-stomp long-python \
	docs test-cross test-replay test-prometheus test-appservers $(LONG_BENCH)

long: setup $(REPORT) ## Start here: run the long forms of all checks; takes many hours, and needs root
	@$(REPORT) run sh -c '$(call each,$(LONG_PARTS))'

long-parts: ## Long checks: list the parts of "make long", which are targets of at most 20 minutes each
	@printf '%s\n' $(LONG_PARTS)

# The parts of one run share its seed.
export SEED

LONG      := ONCEMQ_SETUP=1 ONCEMQ_LONG=1
LONG_TEST := cd test && $(LONG) $(GO) test -count=1 -p 1 -parallel 1 -timeout 0

setup-long: setup build-spring setup-long-clients $(CACHE)/brokers/ready

$(CACHE)/brokers/ready: test/operations/bridge/install.sh | build-jms
	sh test/operations/bridge/install.sh $(@D)

# share is a shell command that prints a pattern for the $(2)th share of the tests of package $(1).
share    = $$($(GO) test -list '^Test' ./$(1) | grep '^Test' | grep -vx -e '' $(ALONE_$(1):%=-e %) | \
	awk 'NR % $(SHARES_$(1)) == $(2) - 1' | paste -sd '|')
selected = $(if $(filter Test%,$(2)),$(2),$(call share,$(1),$(2)))

# ActiveMQ's own test classes mostly wait. All other tests get the machine for themselves.
long/clients/activemq/%: AT_ONCE := 8
LONG_PART = cd test && $(LONG) $(CURDIR)/$(REPORT) test -count=1 -parallel=$(or $(AT_ONCE),1) -timeout=0

long/%: setup-long $(REPORT) ## Long checks: the long form of a package under test/, or a part of it, as in long/clients/qpid
	$(LONG_PART) $(if $(SHARES_$(*D)),./$(*D) -run="^($(call selected,$(*D),$(*F)))$$",./$*)

# One test has all worker scenarios, so they are split by client.
FIRST_WORKERS := 'Promises/^(go|python|asyncio|node|node-ws)$$'
long/guarantees/workers/1: setup-long $(REPORT)
	$(LONG_PART) ./guarantees/workers -run=$(FIRST_WORKERS)
long/guarantees/workers/2: setup-long $(REPORT)
	$(LONG_PART) ./guarantees/workers -skip=$(FIRST_WORKERS)

long-steps: ## Long checks: the long form of the product's packages that start no goroutines
	$(LONG) $(MAKE) test-steps test-frames test-without-race

long-race: setup-postgres ## Long checks: the long form of its other packages, with the race detector
	$(LONG) $(MAKE) test-race

# These runs stop by the clock, and print how to go on.
LONG_TIME := 17m

long-sim-%: ## Long checks: simulate seeds for 17 minutes, from the nth range of 50,000 after SEED
	$(MAKE) sim SEEDS=50000 SEED=$$(($(SEED) + ($* - 1) * 50000)) FOR=$(LONG_TIME)

long-differential-%: ## Long checks: test-differential for 17 minutes, against artemis, openmq or activemq
	$(MAKE) test-differential BROKER=$* FOR=$(LONG_TIME)

long-model: test-model ## Long checks: test-model

long-links: ## Long checks: simulate every pattern of one-way link failures
	$(GO) test ./internal/sim -run TestClientsWorkAgainWhateverLinksFailOneWay -all-patterns -count=1 -timeout 0

long-operators: ## Long checks: 20,000 seeds of a cluster under a random operator, from SEED on
	$(GO) test ./internal/sim/operators -count=1 -timeout 0 -seeds 20000 -seed $(SEED)

long-sim-bridges: ## Long checks: 3,000 seeds of a bridge between simulated clusters
	$(LONG) $(GO) test ./internal/sim -run 'TestBridgeMoves|TestEveryBridge' -count=1 -timeout 0 \
		-bridge.stride 1 -bridge.seeds 3000 -bridge.seed $(SEED)

long-rabbitmq: $(CACHE)/brokers/ready ## Long checks: bridges from and to each kind of RabbitMQ's queues
	$(LONG_TEST) ./operations/bridge -v -parallel 8 -run RabbitMQ

long-sim-standby: ## Long checks: 1,000 seeds with a standby site
	cd test && $(GO) test -count=1 -timeout 0 -run 'TestSeeds$$' ./guarantees/sim -standby -seeds 1000

long-mutants-%: ## Long checks: check that seeds find the 1st, 2nd or 3rd third of the mutants
	$(MAKE) test-mutants-seeds MUTANT_SHARE=$*/3

long-mutants-scripted: test-mutants-scripted

long-heavy-race: $(REPORT) ## Long checks: the heavy tests that "make test" runs without the race detector, with it
	$(RACE) $(filter-out ./internal/broker/state,$(HEAVY))
	$(RACE) -run=$(HEAVY_NAMES) $(HEAVY_WHERE)

long-soak-faults: setup-tools
	$(MAKE) test-soak MINUTES=17

long-forwarding: ## Long checks: 10,000 random messages through random chains of routes, moves, bridges and exports
	$(LONG_TEST) ./guarantees/forwarding -forward.chains 10000 -forward.seed $(SEED)

long-fuzz-%: ## Long checks: run the 1st, 2nd, 3rd or 4th quarter of the fuzz targets for a minute each
	SHARE=$*/4 $(MAKE) fuzz SECONDS=60

compare-part = $(MAKE) compare COMPARE="-out $(CACHE)/benchmarks -parts $(1)"

long-bench-%: ## Long checks: one part of "make compare", into .cache/benchmarks.md
	$(call compare-part,$*)

long-bench-peers:
	$(call compare-part,peers)

long-bench-distance:
	$(call compare-part,distance)

long-bench-round-trips: bench-round-trips

long-bench-memory:
	$(LONG_TEST) ./bench/commands -run '^$$' -bench PeakMemory -benchtime 1x

long-bench-leftovers: bench-leftovers

CONNECTIONS ?= 100000
bench-leftovers: setup-long ## Benchmarks: the state that CONNECTIONS clean connections of each of our clients leave
	$(LONG_TEST) ./clients/leftovers -v -run '^$$' -bench . -benchtime 1x -connections $(CONNECTIONS)

# Many of these tests fail by waiting in vain, so they run side by side.
test-guards: setup-tests setup-samba ## Tests of one subject: break each statement of SECURITY.md, and see its tests fail; needs root
	$(LONG_TEST) -v -parallel 8 ./release/guards -run '/$(ONLY)'

test-workers: setup-long ## Tests of one subject: run every worker scenario with every client, in its long form
	$(LONG_TEST) -v ./guarantees/workers

bench-activemq: setup-long-clients ## Benchmarks: commit rates of one and of three nodes, beside ActiveMQ Classic with a synced KahaDB
	$(LONG_TEST) ./clients/activemq -v -run '^$$' -bench . -benchtime 1x -speed.nodes 1
	$(LONG_TEST) ./clients/activemq -v -run '^$$' -bench . -benchtime 1x -speed.nodes 3

bench-catchup: ## Benchmarks: how fast a node that has fallen behind catches up
	$(LONG_TEST) ./operations/catchup -v -run '^$$' -bench CatchUp -benchtime 1x

bench-bridges: setup-long ## Benchmarks: the rates of bridges
	$(LONG_TEST) ./operations/bridge -v -run '^$$' -bench . -benchtime 1x

# These run all the parts on one subject.
long-activemq: $(call parts-of,clients/activemq)
long-activemq-cuts: long-activemq
long-bench-own: $(addprefix long-bench-,storage overload curves backlog cliffs memory)
long-bridges: long-sim-bridges $(call parts-of,operations/bridge) bench-bridges
long-clients: test-external test-keycloak test-samba test-stomp $(call parts-of,$(filter clients/%,$(TEST_PACKAGES)))
long-database: $(call parts-of,guarantees/database)
long-examples: long-database
long-failover: long-sim-standby $(call parts-of,guarantees/delivery clients/qpid operations/deployment operations/upgrade)
long-faults: $(call parts-of,guarantees/faults)
long-disk-faults: long-faults
long-fuzz: fuzz
long-mutants: test-mutants
long-platforms: test-cross test-replay test-prometheus test-appservers
long-soak: setup-tools test-soak test-power-loss
long-storage: test-crash-images test-small-disk long-heavy-race
long-workers: $(call parts-of,guarantees/workers clients/python)

# The long forms of the checks, in parts that are each meant to take under an hour on two cores. Most need root.
# The top-level Makefile includes this file.
LONG_PARTS := long-sim-1 long-sim-2 long-sim-3 long-sim-4 long-model long-mutants long-storage long-failover \
	long-clients long-workers long-database long-examples long-faults long-disk-faults long-soak long-differential-artemis \
	long-differential-openmq long-bridges long-forwarding long-fuzz long-platforms long-bench-peers \
	long-bench-distance long-bench-own long-operators long-python long-activemq long-activemq-cuts \
	long-differential-activemq

LONG_TEST := cd test && ONCEMQ_SETUP=1 ONCEMQ_LONG=1 $(GO) test -count=1 -p 1 -parallel 1 -timeout 0
# These patterns each split one package's tests into two parts.
EXAMPLE_TESTS := 'Example|StockClients'
CLASSIC_TESTS := 'ActiveMQsOwnTests|SpringBootWithItsPool'
DISK_FAULTS   := 'Disk|Sync|PowerLoss|Repair|Scrub|Corrupt|Backups'

long: setup ## Long checks: run all the parts below, one after the other; takes many hours and needs root
	$(MAKE) -j1 $(LONG_PARTS) SEED=$(SEED)

# A seed takes about 0.1 s of CPU time.
long-sim-%: ## Long checks: simulate the 1st, 2nd, 3rd or 4th range of 50,000 seeds from SEED on
	$(MAKE) sim SEEDS=50000 SEED=$$(($(SEED) + ($* - 1) * 50000))

long-model: test-model ## Long checks: test-model, and every pattern of one-way link failures
	$(GO) test ./internal/sim -run TestClientsWorkAgainWhateverLinksFailOneWay -all-patterns -count=1 -timeout 0

long-operators: ## Long checks: 20,000 seeds of a cluster under a random operator, from SEED on
	$(GO) test ./internal/sim/operators -count=1 -timeout 0 -seeds 20000 -seed $(SEED)

long-mutants: test-mutants ## Long checks: test-mutants

long-storage: test-crash-images test-small-disk ## Long checks: crash images, small disks, and the seeded storage tests with the race detector
	$(GO) test -race -count=1 -timeout 0 -run $(SEEDED) $(SEEDED_WHERE)

long-failover: setup-tests test-standby ## Long checks: commit outcomes, failovers, membership changes and upgrades
	$(LONG_TEST) ./guarantees/delivery ./clients/qpid ./operations/deployment ./harness/cluster

long-clients: setup-tests test-external ## Long checks: every release of the stock clients, the suites, XA, the admin API and the console
	$(LONG_TEST) -skip $(CLASSIC_TESTS) $$($(GO) list ./clients/... | grep -v /activemq) ./clients/interop ./guarantees/xa ./operations/admin ./operations/console

long-activemq: setup-long-clients ## Long checks: ActiveMQ Classic's own test classes, and Spring Boot with its client under kills
	$(LONG_TEST) -v -parallel 8 -run $(CLASSIC_TESTS) ./clients/activemq

bench-activemq: setup-clients ## Benchmarks: commit rates of one and of three nodes, beside ActiveMQ Classic with a synced KahaDB
	$(LONG_TEST) ./clients/activemq -v -run '^$$' -bench . -benchtime 1x -speed.nodes 1
	$(LONG_TEST) ./clients/activemq -v -run '^$$' -bench . -benchtime 1x -speed.nodes 3

long-activemq-cuts: setup-clients ## Long checks: ActiveMQ's clients under cuts and kills, beside the real Classic broker
	$(LONG_TEST) -v ./clients/activemq

test-workers: setup-tests ## Tests of one subject: run every worker scenario with every client, in its long form
	$(LONG_TEST) -v ./guarantees/workers

long-workers: test-workers ## Long checks: test-workers, and the Python package's own tests
	$(LONG_TEST) -v ./clients/python

long-database: setup-tests ## Long checks: oncesql, JTA and the demo's ledger, under kills
	$(LONG_TEST) -skip $(EXAMPLE_TESTS) ./guarantees/database

long-examples: setup-tests ## Long checks: the examples that use a database, under kills
	$(LONG_TEST) -run $(EXAMPLE_TESTS) ./guarantees/database

long-faults: setup-tools ## Long checks: the fault scenarios for processes, networks and overload
	$(LONG_TEST) -skip $(DISK_FAULTS) ./guarantees/faults

long-disk-faults: setup-tools ## Long checks: the fault scenarios for disks, corruption and backups
	$(LONG_TEST) -run $(DISK_FAULTS) ./guarantees/faults

long-soak: setup-tools test-soak test-power-loss ## Long checks: test-soak and test-power-loss

# 5,000 programs take about 50 minutes for each broker.
long-differential-%: ## Long checks: test-differential against artemis, openmq or activemq
	$(MAKE) test-differential BROKER=$* SEED=$(SEED)

$(CACHE)/brokers/ready: test/operations/bridge/install.sh | build-jms
	sh test/operations/bridge/install.sh $(@D)

long-bridges: setup-tests $(CACHE)/brokers/ready ## Long checks: bridges in the simulator, under kills, with other brokers, and their speed
	$(GO) test ./internal/sim -run 'TestBridgeMoves|TestEveryBridge' -count=1 -timeout 0 -bridge.stride 1 -bridge.seeds 3000 -bridge.seed $(SEED)
	$(LONG_TEST) -v -bench . -benchtime 1x ./operations/bridge

long-forwarding: ## Long checks: 10,000 random messages through random chains of routes, moves, bridges and exports
	$(LONG_TEST) ./guarantees/forwarding -forward.chains 10000 -forward.seed $(SEED)

long-fuzz: fuzz ## Long checks: fuzz

long-platforms: test-replay test-prometheus test-appservers ## Long checks: test-replay, test-prometheus and test-appservers

long-bench-peers: ## Long checks: the benchmarks against other brokers, into .cache/benchmarks.md
	$(MAKE) compare COMPARE="-out $(CACHE)/benchmarks -parts peers,failover,clients,steady"

long-bench-distance: bench-round-trips ## Long checks: bench-round-trips, and the benchmarks with a delay between nodes, into the same page
	$(MAKE) compare COMPARE="-out $(CACHE)/benchmarks -parts distance,distance-jms"

long-bench-own: ## Long checks: the other benchmarks, into the same page
	$(MAKE) compare COMPARE="-out $(CACHE)/benchmarks -parts storage,overload,curves,backlog,cliffs"
	$(LONG_TEST) ./bench/commands -run '^$$' -bench PeakMemory -benchtime 1x

# The long check. It needs root. The top-level Makefile includes this file.
#
# A part is a list of steps, and a step is a target that installs its own tools. The nightly CI job runs each part on a
# machine of its own, with NIGHTLY=1.

NIGHTLY ?= $(ONCEMQ_NIGHTLY)
export ONCEMQ_NIGHTLY := $(filter-out 0,$(NIGHTLY))
# by-night gives its second argument in a nightly run, and otherwise its first.
by-night = $(if $(ONCEMQ_NIGHTLY),$(2),$(1))
# The steps of one run share its seed.
export SEED

PARTS ?= $(ALL_PARTS)
ALL_PARTS := unit simulator mutants storage fuzz delivery faults workers database \
	activemq jms clients suites moving logins operations guards release behaviour toolchains

STEPS_unit       = long-steps long-race $(call by-night,,long-heavy-race)
STEPS_simulator  = long/guarantees/sim long-sim-1 long-model long-operators long-sim-bridges long-sim-standby \
	long-chaos $(call by-night,,long-links)
STEPS_mutants    = test-mutants-scripted test-mutants-seeds
STEPS_storage    = long-crash-images long-small-disk
STEPS_fuzz       = long-fuzz
STEPS_delivery   = $(addprefix long/guarantees/,delivery xa history forwarding) $(call by-night,,long-forwarding)
STEPS_faults     = long/guarantees/faults $(call by-night,,long-soak-faults test-power-loss)
STEPS_workers    = long/guarantees/workers
STEPS_database   = long/guarantees/database test-appservers
STEPS_activemq   = long/clients/activemq
STEPS_jms        = $(addprefix long/clients/,features stock qpid)
STEPS_clients    = $(addprefix long/clients/,amqp goclient interop javascript leftovers python) test-stomp
STEPS_suites     = long-external long/clients/differential \
	$(call by-night,,$(addprefix long-differential-,artemis openmq activemq))
STEPS_moving     = $(addprefix long/operations/,bridge migrate)
STEPS_logins     = $(addprefix long/operations/,logins security) test-keycloak test-samba test-haproxy
STEPS_operations = $(addprefix long/operations/,admin catchup console deployment guides upgrade) test-prometheus
STEPS_guards     = test-guards
STEPS_release    = $(addprefix long/release/,compat fixtures install) long-rest docs test-cross test-replay
STEPS_behaviour  = long/release/behaviour
STEPS_toolchains = long-toolchains

# long-rest has each package that no step names, so a new one is never left out. These have targets of their own.
OWN_TARGETS := clients/stomp operations/monitoring operations/kubernetes release/guards
ALL_STEPS    = $(foreach part,$(ALL_PARTS),$(STEPS_$(part)))
REST         = $(filter-out $(OWN_TARGETS) $(ALL_STEPS:long/%=%),$(TEST_PACKAGES))

steps-of = $(or $(STEPS_$(1)),$(error there is no part "$(1)"; the parts are: $(ALL_PARTS)))

long: ## Start here: run every test in its long form, and every mutant; needs root; NIGHTLY=1 raises the counts
	@: $(foreach part,$(PARTS),$(call steps-of,$(part))) # a wrong name must not cost the last run's progress
	@rm -rf $(CACHE)/long
	@$(MAKE) --no-print-directory long-continue

long-continue: $(REPORT) ## Long checks: run the steps of the last "make long" that have not passed; PARTS selects parts
	@$(REPORT) parts $(foreach part,$(PARTS),'$(part) $(call steps-of,$(part))')

long-parts: ## Long checks: list the parts of "make long", as targets
	@printf 'long-part-%s\n' $(ALL_PARTS)

long-part-%: $(REPORT) ## Long checks: run one part of "make long", as in long-part-faults
	@$(REPORT) make $(call steps-of,$*)

LONG      := ONCEMQ_SETUP=1 ONCEMQ_LONG=1
LONG_TEST := cd test && $(LONG) $(GO) test -count=1 -p 1 -parallel 1 -timeout 0

setup-long: setup build-spring setup-long-clients $(CACHE)/brokers/ready

$(CACHE)/brokers/ready: test/operations/bridge/install.sh | build-jms
	sh test/operations/bridge/install.sh $(@D)

# Most tests wait much of their time. The fault scenarios and large counts need the machine for themselves.
AT_ONCE = $(call by-night,3,1)
long/guarantees/faults/%: AT_ONCE := 1
long/guarantees/faults: AT_ONCE := 1
long/clients/activemq/%: AT_ONCE := 8
long/clients/activemq: AT_ONCE := 8
LONG_PART = cd test && $(LONG) $(CURDIR)/$(REPORT) test -count=1 -parallel=$(AT_ONCE) -timeout=$(call by-night,1h,0)

long/%: export JDK_JAVA_OPTIONS ?= $(QUICK_JVM)
long/%: setup-long $(REPORT) ## Long checks: the long form of a package under test/, as in long/clients/qpid
	$(LONG_PART) $(if $(SHARES_$(*D)),./$(*D) -run="^($(call selected,$(*D),$(*F)))$$",./$*)

long-rest: setup-long $(REPORT)
	$(LONG_PART) $(addprefix ./,$(REST))

long-steps: ## Long checks: the long form of the product's packages that start no goroutines
	$(LONG) $(MAKE) test-steps test-frames test-without-race

long-race: setup-postgres ## Long checks: the long form of its other packages, with the race detector
	$(LONG) $(MAKE) test-race

long-heavy-race: $(REPORT) ## Long checks: the heavy tests that "make test" runs without the race detector, with it
	$(RACE) $(filter-out ./internal/broker/state,$(HEAVY))
	$(RACE) -run=$(HEAVY_NAMES) $(HEAVY_WHERE)

long-sim-%: ## Long checks: simulate seeds from the nth range of 50,000 after SEED
	$(MAKE) sim SEEDS=$(call by-night,500,50000) SEED=$$(($(SEED) + ($* - 1) * 50000))

long-model: ## Long checks: test-model
	$(MAKE) test-model HISTORIES=$(call by-night,1000,20000) ISOLATIONS=$(call by-night,200,10000)

long-chaos: ## Long checks: test-chaos
	$(MAKE) test-chaos SECONDS=$(call by-night,60,1200)

long-links: ## Long checks: simulate every pattern of one-way link failures
	$(GO) test ./internal/sim -run TestClientsWorkAgainWhateverLinksFailOneWay -all-patterns -count=1 -timeout 0

long-operators: ## Long checks: seeds of a cluster under a random operator, from SEED on
	$(GO) test ./internal/sim/operators -count=1 -timeout 0 -seeds $(call by-night,5000,20000) -seed $(SEED)

long-sim-bridges: ## Long checks: seeds of a bridge between simulated clusters
	$(LONG) $(GO) test ./internal/sim -run 'TestBridgeMoves|TestEveryBridge' -count=1 -timeout 0 \
		-bridge.stride $(call by-night,13,1) -bridge.seeds $(call by-night,50,3000) -bridge.seed $(SEED)

long-sim-standby: ## Long checks: seeds with a standby site
	cd test && $(GO) test -count=1 -timeout 0 -run 'TestSeeds$$' ./guarantees/sim -standby -seeds $(call by-night,50,1000)

long-crash-images:
	$(MAKE) test-crash-images IMAGES=$(call by-night,3000,100000)

long-small-disk:
	$(MAKE) test-small-disk DISKS=$(call by-night,5,500) REAL_DISKS=$(call by-night,1,10)

long-fuzz: ## Long checks: run each fuzz target
	$(MAKE) fuzz SECONDS=$(call by-night,2,60)

long-external:
	NODES='$(call by-night,3,1 3)' $(MAKE) test-external

long-differential-%: ## Long checks: test-differential for 17 minutes, against artemis, openmq or activemq
	$(MAKE) test-differential BROKER=$* FOR=17m

long-soak-faults: setup-tools
	$(MAKE) test-soak MINUTES=17

long-forwarding: ## Long checks: 10,000 random messages through random chains of routes, moves, bridges and exports
	$(LONG_TEST) ./guarantees/forwarding -forward.chains 10000 -forward.seed $(SEED)

long-rabbitmq: $(CACHE)/brokers/ready ## Long checks: bridges from and to each kind of RabbitMQ's queues
	$(LONG_TEST) ./operations/bridge -v -parallel 8 -run RabbitMQ

# Many of these tests fail by waiting in vain, so they run side by side.
test-guards: setup-tests setup-samba ## Tests of one subject: break each statement of SECURITY.md, and see its tests fail; needs root
	$(LONG_TEST) -v -parallel 8 ./release/guards -run '/$(ONLY)'

test-workers: setup-long ## Tests of one subject: run every worker scenario with every client, in its long form
	$(LONG_TEST) -v ./guarantees/workers

# "make help" lists the main targets. The rest of the build is in:
#
#   test/check.mk        the schedules of "make test" and "make test-all"
#   test/tools.mk        how each tool is installed
#   test/long.txt        the parts of "make long"
#   test/harness/steps   the commands of test-NAME, bench-NAME and toolchain/NAME

define HELP
These need only Go:
  build               build bin/oncemq
  demo                run 60 s of transactions under kill -9, and check the results
  test                run the unit tests, and those of delivery, faults, the simulator, AMQP and the Go client
  sim                 simulate SEEDS clusters under faults; SEEDS=1 SEED=N prints one run
  generate-reference  regenerate docs/openapi.json, the admin client and the tables in docs/reference
  list-scenarios      print the tables of the worker scenarios and the database scenarios
  deb                 build the Debian package for this machine, in dist/
  image               build the container image for this machine or GOARCH, in dist/
  clean               delete all build output, and the tools that your checkouts share
These install their tools, as root with apt-get:
  test-all            run the tests of all languages in their fast form, and the race detector
  test-NAME           run one check of test/harness/steps/test.sh, as in test-chaos
  long                run all tests in their long form, or PARTS; NIGHTLY=1 raises the counts
  long-continue       run the steps of the last "make long" that have not passed
  long/PACKAGE        run the long form of a package under test/, as in long/clients/qpid
  lint, fmt           run the linters, on everything or on DIRS; format the Go code
  docs                build the manual as a site with search, in SITE
  demo-shop           run the shop in four languages with a temporary node and database
  demo-spring         run the Spring Boot example with a temporary node and database
  dist, dist-host     build all files of a release in dist/; only those for this machine
  compare             rewrite docs/reference/benchmarks.md; see COMPARE=-help
  bench-NAME          run one benchmark of test/harness/steps/bench.sh, as in bench-cpu
  setup, setup-NAME   install what the tests and linters need; one group of test/tools.mk
endef

GO      ?= go
SITE    ?= .cache/site
PEERS   ?= $(CURDIR)/.cache/peers
# The last release, and then the fastest earlier one.
AGAINST ?= c82ef1fd 69d8b9a3
NIGHTLY ?= $(ONCEMQ_NIGHTLY)
# An optional folder with other projects' test suites and samples. The checks that use it are skipped without it.
SHARED  ?= ../shared

export GO
export ONCEMQ_NIGHTLY := $(filter-out 0,$(NIGHTLY))
export THIRD_PARTY_TESTS := $(abspath $(SHARED))
# Without paths in the build, every clone and every exported release shares one build cache. Tests skip
# go vet, because "make lint" runs all of its checks.
export GOFLAGS := $(filter-out -trimpath -vet=off,$(shell $(GO) env GOFLAGS)) -trimpath -vet=off
# Releases have no cgo, so tests and benchmarks run what users run. Only the race detector needs it.
export CGO_ENABLED := 0
# The JVMs of set-up and tests live for seconds, too short for the optimizing compiler to pay off.
export QUICK_JVM := -XX:TieredStopAtLevel=1 -XX:+UseSerialGC
export MAVEN_OPTS ?= $(QUICK_JVM)
# The steps cannot read SECONDS, because bash keeps its own clock there.
export STEP_SECONDS := $(SECONDS)

MAKEFLAGS += --no-print-directory
BIN     := .cache/bin
REPORT  := .cache/report
STEPS   := test/harness/steps
INSTALL := $(MAKE) -f test/tools.mk
WITH    := GOBIN="$(CURDIR)/$(BIN)" PATH="$(CURDIR)/$(BIN):$(CURDIR)/.cache/containers/bin:$$PATH"

.PHONY: build help demo sim list-scenarios generate-reference clean links setup long long-continue lint fmt docs
.PHONY: demo-shop demo-spring deb image dist dist-host test-packaging compare generate-screenshots record-replay-logs record-fixtures

build:
	$(GO) build -o bin/oncemq ./cmd/oncemq

help:
	@: $(info $(HELP))

demo:
	$(GO) run ./cmd/oncemq demo --duration 60s

demo-shop: build links
	$(INSTALL) shop
	pg_virtualenv -t examples/shop/run.sh

demo-spring: build links
	$(INSTALL) examples/spring/target/ready debian-postgres
	pg_virtualenv -t examples/spring/run.sh

generate-reference:
	$(GO) test -count=1 ./internal/cli ./internal/admin ./internal/message/forward \
		-run 'TestReference|TestOpenAPI' -rewrite

generate-screenshots: links
	@$(INSTALL) .cache/console/ready debian-browser
	cd test && ONCEMQ_SCREENSHOTS=$(CURDIR)/.cache/screenshots $(GO) test -count=1 -run Screenshots ./operations/console
	cp $(addprefix .cache/screenshots/,demo-light.png overview-light.png trace-light.png) docs/images/

docs: setup-site
	SITE_ASSETS="$(CURDIR)/.cache/site-tools/assets" .cache/site-tools/bin/python -m mkdocs build \
		-f packaging/site/mkdocs.yml -d "$(abspath $(SITE))"
	@echo "Open file://$(abspath $(SITE))/index.html"

clean:
	rm -rf "$${XDG_CACHE_HOME:-$$HOME/.cache}/oncemq"
	rm -rf bin dist .cache test/harness/jms/target jms/target jms/*/target examples/*/target test/harness/clients/target
	rm -rf examples/shop/mailer/target examples/shop/api/node_modules

# Tools. A make of their own installs them, because it must look for them after the links are there.

links:
	@sh test/harness/link-tools.sh

setup: setup-all

setup-%: links
	@$(INSTALL) $*

# These are the Java projects: build-jms, build-spring and build-spring-artemis.
build-%: links
	@$(INSTALL) $*

# Tests. The runner shows their progress, and ends with a summary.

$(REPORT): $(wildcard test/harness/report/*.go test/harness/checkout/*.go)
	@$(GO) -C test build -o $(CURDIR)/$@ ./harness/report

include test/check.mk

sim:
	@$(STEPS)/test.sh sim

list-scenarios:
	@$(GO) -C test/guarantees/workers test -table
	@$(GO) -C test/guarantees/database test -table

test-%: links $(REPORT)
	@$(STEPS)/test.sh $*

long long-continue: links $(REPORT)
	@$(REPORT) $@ $(PARTS)

long/%: links $(REPORT)
	@$(STEPS)/test.sh package $*

toolchain/%: links build $(REPORT)
	@$(STEPS)/toolchain.sh $*

# The linters compile every package with its tests, so they use the flags and the build cache of the tests.
lint: setup-lint $(REPORT)
	$(QUICK_COMPILE) test/release/lint/lint.sh $(DIRS)
	$(if $(DIRS),,cd test && $(QUICK_COMPILE) ../$(REPORT) test -count=1 ./release/repository)

fmt: links
	@$(INSTALL) $(BIN)/golangci-lint
	$(BIN)/golangci-lint fmt ./...

# Packages.

deb: links
	@$(INSTALL) $(BIN)/nfpm
	$(WITH) VERSION=$(VERSION) sh packaging/dist.sh deb

image:
	VERSION=$(VERSION) sh packaging/dist.sh image

dist: setup-dist
	$(WITH) VERSION=$(VERSION) ARCHES='$(or $(GOARCH),amd64 arm64)' LAPTOPS='darwin windows' JAVADOC=yes \
		sh packaging/dist.sh

dist-host: setup-dist
	$(WITH) VERSION=$(VERSION) ARCHES=$$($(GO) env GOHOSTARCH) HELM=optional sh packaging/dist.sh

test-packaging: dist-host setup-debian-utilities
	@$(INSTALL) .cache/proton/libraries
	$(WITH) bash packaging/check.sh
	test/release/install/broker.sh dist
	cd test && $(WITH) ONCEMQ_DIST="$(CURDIR)/dist" $(GO) test -count=1 -run TestPackaging ./release/compat

.PHONY: test-deb
test-deb: deb
	cd test && ONCEMQ_DEB="$$(realpath ../dist/*.deb)" $(GO) test -count=1 -run TestDebianPackage ./release/install

# What a release records for later ones. packaging/releasing.md says when.

LOGS = testdata/logs/$(or $(VERSION),$(error set VERSION, as in VERSION=v0.12.0))

record-replay-logs:
	@test ! -e internal/broker/state/$(LOGS).log.gz || { echo "$(VERSION) is recorded already"; exit 2; }
	ONCEMQ_LONG=1 $(GO) test ./internal/broker/state -skip TestReleasedLogs -count=1 -timeout 0 -workers.seeds 3 \
		-record $(LOGS).log.gz -scenarios $(LOGS)-scenarios.log.gz

record-fixtures: links
	@test -n "$(VERSION)" -a -n "$(COMMIT)" || { echo "make record-fixtures VERSION=v0.12.0 COMMIT=abc1234"; exit 2; }
	cd test && $(GO) test ./release/fixtures -run TestGenerate -count=1 -version $(VERSION) -commit $(COMMIT)

# Benchmarks.

bench-%: links
	@PEERS="$(PEERS)" AGAINST="$(AGAINST)" $(STEPS)/bench.sh $*

compare: build links
	@$(INSTALL) long-clients debian-utilities debian-iptables $(PEERS:=/versions)
	cd test && $(GO) build -o ../$(BIN)/compare ./bench/compare
	unshare --net --pid --mount-proc --kill-child \
		sh -c 'ip link set lo up && exec $(BIN)/compare -peers "$(PEERS)" $(COMPARE)'

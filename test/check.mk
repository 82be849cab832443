# The schedules of "make test" and "make test-all". The top-level Makefile includes this file.

.PHONY: test test-all test-first-setup test-others test-unit test-processes short-unit short-processes short-binary

# A package that uses the state or Pebble compiles all their generic types again, and inlining doubles that work. So the
# tests compile the upper layers without inlining and debug information. The lower layers, in which the tests spend
# their time, come from the cache of "make build".
UPPER_LAYERS := admin bench bridge cli cluster demo localcluster migrate node schedule security/logins server testing
UPPER_LAYERS := $(addprefix internal/,$(UPPER_LAYERS)) oncesql oncetest examples cmd test
QUICK_COMPILE := GOFLAGS="$$GOFLAGS $(UPPER_LAYERS:%='-gcflags=github.com/oncemq/oncemq/%/...=-l -dwarf=false')"

# "make test" needs only Go. A test that needs root or another tool skips itself without that.

test: $(REPORT)
	@$(REPORT) run $(MAKE) -s -j2 -k short-unit short-processes

# Without ONCEMQ, each package would spend seconds on finding out that the binary is up to date.
SHORT_BINARY := $(CURDIR)/.cache/test-bin/oncemq
short-binary:
	@echo 'Compiling the product.'
	$(QUICK_COMPILE) $(GO) build -ldflags=-s -o $(SHORT_BINARY) ./cmd/oncemq

# Go repeats only the unit tests that a change can affect, unless UNIT_FLAGS=-count=1. They wait for the binary, or
# both builds would compile the same packages at once.
short-unit: short-binary
	$(QUICK_COMPILE) $(REPORT) test -short -p=3 $(UNIT_FLAGS) $$($(REPORT) list unit)

short-processes: export ONCEMQ ?= $(SHORT_BINARY)
short-processes: short-binary
	cd test && $(QUICK_COMPILE) ../$(REPORT) test -count=1 -p=2 -parallel=3 $$(../$(REPORT) list core)

# "make test-all" installs its tools, and runs "make test" and all other tests in their fast form.

AS_ROOT := $(filter 0,$(shell id -u))

define TEST_PLAN
"make test-all" runs every test in its fast form. It needs about 12 GiB of free disk space, and up to 8 GiB for tools
and caches. "make test" needs only Go, and installs nothing.

It first installs what is missing of these:
$(if $(AS_ROOT),  with apt-get   gcc; git; a JDK and Maven; Python; Node.js; Chromium; PostgreSQL; MariaDB; OpenLDAP; strace and other small tools,  no system packages, because you are not root; the summary lists the tests that this skips)
  in your home   Go modules and Maven artifacts; in .cache/oncemq, JMS clients, Python and npm packages, and promtool

endef

# Checkouts share their tools, so only one of them may install at a time.
ONE_SETUP := mkdir -p $(BIN) && flock --close $(BIN)

# Without root, the set-up cannot install system packages. The tests that need one, or root itself, then skip
# themselves. With root, ONCEMQ_SETUP makes a missing tool a failure.
ifdef AS_ROOT
set_up = $(ONE_SETUP) $(REPORT) make setup-$(1)
else
set_up = echo 'Setting up what needs no root; the output is in .cache/setup-$(1).log.'; \
	$(ONE_SETUP) env MAKEFLAGS= $(INSTALL) -k $(1) >.cache/setup-$(1).log 2>&1 || \
	sed -nE 's/.*\*\*\* \[.*: (.*)\] Error.*/skipped: set-up of \1/p' .cache/setup-$(1).log
endif

test-all test-others test-unit test-processes: export ONCEMQ_SETUP := $(if $(AS_ROOT),1)

test-all: links $(REPORT)
	$(info $(TEST_PLAN))
	@$(REPORT) run $(MAKE) -s -k test-first-setup test test-others

# The tools with which "make test" skips no test of its own.
test-first-setup: links $(REPORT)
	@$(call set_up,unit)

# What "make test" leaves out.
test-others: $(REPORT)
	@$(REPORT) run $(MAKE) -s -j2 -k test-processes test-unit

# The groups are in test/harness/report/unit.go.
test-unit: test-first-setup
	@$(QUICK_COMPILE) $(REPORT) unit race slow frames

# These run the binary as users get it.
test-processes: export ONCEMQ ?= $(CURDIR)/bin/oncemq
test-processes: export JDK_JAVA_OPTIONS ?= $(QUICK_JVM)
test-processes: test-first-setup build
	@$(call set_up,tests)
	cd test && $(QUICK_COMPILE) ../$(REPORT) test -count=1 -timeout=30m -p=3 -parallel=3 $$(../$(REPORT) list others)

# .ci/run makes several of these at once. Each shows its output only if it fails.
ci-%:
	@$(REPORT) make $*

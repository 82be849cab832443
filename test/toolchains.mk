# The public packages' tests with the oldest and the newest toolchains that we support, and with the newest database
# drivers. The top-level Makefile includes this file. Other versions work too, as in "make toolchain/node-22".

# These read a language's row of the manual, so that it promises exactly what is tested.
supported = $(or $(shell sed -nE 's/^\| $(1) \| ([0-9.]+) \| ([0-9.]+) \|.*/\1 \2/p' docs/start/install.md), \
	$(error docs/start/install.md has no supported versions of $(1)))
oldest    = $(firstword $(call supported,$(1)))
newest    = $(lastword $(call supported,$(1)))

long-toolchains: $(REPORT) ## Long checks: test the clients with the oldest and newest Go, Python, Node.js and Java; needs micromamba
	@$(REPORT) make $(addprefix long-toolchains-,go python node java database)

long-toolchains-go: $(REPORT)
	@$(REPORT) make $(addprefix toolchain/go-,$(call supported,Go))

long-toolchains-python: $(REPORT)
	@$(REPORT) make $(addprefix toolchain/python-,$(call supported,Python)) toolchain/pip-$(call newest,Python)

long-toolchains-node: $(REPORT)
	@$(REPORT) make $(addprefix toolchain/node-,$(call supported,Node.js))

long-toolchains-java: $(REPORT)
	@$(REPORT) make $(addprefix toolchain/java-,$(call supported,Java)) toolchain/spring-$(call newest,Java)

long-toolchains-database: $(REPORT)
	@$(REPORT) make toolchain/oldest-database toolchain/newest-database

long-python: setup-newest-drivers ## Long checks: test-python on the newest Python, and the ways to install the package; needs micromamba
	ONCEMQ_PYTHON=$(DRIVERS)/python/bin/python $(MAKE) test-python
	$(MAKE) toolchain/pip-$(call newest,Python)

# Go downloads its own toolchains. Each other one is a folder NAME-VERSION with that package of conda-forge.
TOOLCHAINS    := $(or $(realpath $(CACHE)/toolchains),$(abspath $(CACHE)/toolchains))
OLDEST_PYTHON  = $(TOOLCHAINS)/python-$(call oldest,Python)
NEWEST_PYTHON  = $(TOOLCHAINS)/python-$(call newest,Python)
PIP_INSTALL   := -m pip install -q --disable-pip-version-check --no-compile --root-user-action=ignore

.PRECIOUS: $(TOOLCHAINS)/%/ready $(TOOLCHAINS)/%/libraries

$(TOOLCHAINS)/%/ready:
	@command -v micromamba >/dev/null || { echo "$* comes from conda-forge: install micromamba first" >&2; exit 1; }
	rm -rf $(@D)
	micromamba create -q -y -p $(@D) -c conda-forge $(subst -,=,$*) $(if $(filter python-%,$*),pip)
	touch $@

# Proton's own set-up installs what pip needs to compile it.
$(TOOLCHAINS)/%/libraries: python/tests/requirements.txt $(TOOLCHAINS)/%/ready | $(PROTON)/ready
	$(@D)/bin/python $(PIP_INSTALL) -r $< python-qpid-proton==$(PROTON_VERSION)
	touch $@

# All of these share one broker, which the usual Go builds. A missing tool fails a test instead of skipping it.
toolchain/%: export ONCEMQ ?= $(CURDIR)/bin/oncemq
toolchain/%: export ONCEMQ_SETUP := 1
toolchain/%: export ONCEMQ_LONG :=
toolchain/%: export JDK_JAVA_OPTIONS ?= $(QUICK_JVM)
CLIENT_TEST := $(TEST) -parallel=3
# using puts a toolchain first on the path of a command.
using = PATH="$(TOOLCHAINS)/$(1)/bin:$$PATH"

# The tests of onceotel are in clients/goclient.
toolchain/go-%: build setup-postgres $(REPORT)
	GOTOOLCHAIN=go$* $(GO) version
	GOTOOLCHAIN=go$* $(CLIENT_TEST) . ./oncesql ./oncetest
	cd test && GOTOOLCHAIN=go$* $(CLIENT_TEST) ./clients/goclient
	cd test && GOTOOLCHAIN=go$* $(CLIENT_TEST) ./guarantees/workers -run='Promises/^go$$'

toolchain/python-%: export ONCEMQ_PYTHON = $(TOOLCHAINS)/python-$*/bin/python
toolchain/python-%: $(TOOLCHAINS)/python-%/libraries build $(REPORT)
	$$ONCEMQ_PYTHON --version
	cd test && $(CLIENT_TEST) ./clients/python ./guarantees/workers -run='TestPackage|Promises/^(python|asyncio)$$'

toolchain/pip-%: $(TOOLCHAINS)/python-%/ready $(PROTON)/ready build
	$(call using,python-$*) bash test/clients/python/install.sh

toolchain/node-%: $(TOOLCHAINS)/nodejs-%/ready $(STOMP)/ready $(PROTON)/libraries setup-postgres build $(REPORT)
	$(call using,nodejs-$*) node --version
	cd test && $(call using,nodejs-$*) $(CLIENT_TEST) ./clients/javascript
	cd test && $(call using,nodejs-$*) $(CLIENT_TEST) ./guarantees/workers -run='Promises/^node$$'

# Users build the jars themselves, so each JDK builds a copy. The tests use the usual jars, as users of a release do.
# The tests' programs are compiled again, because Maven compiles them for Java 17. Only the long form uses javax.jms.
JAVA_WORK     = $(abspath $(CACHE))/java-$*
JAVA_PROGRAMS := test/harness/jms/src/main/java
toolchain/java-%: export ONCEMQ_JMS_CLASSES = $(JAVA_WORK)/classes
toolchain/java-%: $(TOOLCHAINS)/openjdk-%/ready build-jms build $(REPORT)
	$(call using,openjdk-$*) java --version
	rm -rf $(JAVA_WORK)
	mkdir $(JAVA_WORK)
	tar --exclude target -c jms | tar -x -C $(JAVA_WORK)
	JAVA_HOME=$(TOOLCHAINS)/openjdk-$*/lib/jvm mvn -q -B -f $(JAVA_WORK)/jms package
	javac --release $(call oldest,Java) -encoding UTF-8 -cp 'test/harness/jms/target/lib/*' -d $$ONCEMQ_JMS_CLASSES \
		-sourcepath $(JAVA_PROGRAMS) $(JAVA_PROGRAMS)/oncemq/Differential.java $(JAVA_PROGRAMS)/oncemq/Remote.java
	cd test && $(call using,openjdk-$*) $(CLIENT_TEST) ./clients/qpid -run=TestLayer
	cd test && $(call using,openjdk-$*) ONCEMQ_LONG=1 $(CLIENT_TEST) ./clients/interop -run=TestLayer

# Spring needs Java 17.
toolchain/spring-%: $(TOOLCHAINS)/openjdk-%/ready build-jms build $(REPORT)
	cd test && $(call using,openjdk-$*) $(CLIENT_TEST) ./guarantees/delivery -run=TestJMSLayer

# One package tests the inboxes and outboxes of both Go and Python.
toolchain/oldest-database: setup-tests build $(REPORT)
	$(MAKE) $(OLDEST_PYTHON)/libraries
	cd test && GOTOOLCHAIN=go$(call oldest,Go) ONCEMQ_PYTHON=$(OLDEST_PYTHON)/bin/python \
		$(CLIENT_TEST) ./guarantees/database

DRIVERS      := $(abspath $(CACHE))/newest-drivers
GO_DRIVERS   := github.com/jackc/pgx/v5 github.com/go-sql-driver/mysql modernc.org/sqlite
DRIVERS_TEST  = GOTOOLCHAIN=go$(call newest,Go) ONCEMQ_PYTHON=$(DRIVERS)/python/bin/python \
	ONCEMQ_NODE_PACKAGES=$(DRIVERS) $(CLIENT_TEST) -modfile=$(DRIVERS)/go.mod

# Most drivers are only in the long form of the table of scenarios.
toolchain/newest-database: setup-long setup-newest-drivers build $(REPORT)
	cd test && $(DRIVERS_TEST) ./clients/javascript -run=TestInbox
	cd test && $(DRIVERS_TEST) ./guarantees/database -skip=TestDatabaseWorkHappensOnce
	cd test && ONCEMQ_LONG=1 $(DRIVERS_TEST) ./guarantees/database -run=TestDatabaseWorkHappensOnce

# This asks the registries in every run, and prints the versions that it got. The pinned drivers bring the C libraries.
setup-newest-drivers: $(PROTON)/drivers $(STOMP)/ready
	$(MAKE) $(NEWEST_PYTHON)/libraries
	mkdir -p $(DRIVERS)
	cp test/go.mod test/go.sum test/clients/javascript/package.json $(DRIVERS)
	GOTOOLCHAIN=go$(call newest,Go) $(GO) -C test get -modfile=$(DRIVERS)/go.mod $(GO_DRIVERS:=@latest)
	grep $(GO_DRIVERS:%=-e %) $(DRIVERS)/go.mod
	$(NEWEST_PYTHON)/bin/python -m venv --clear --without-pip --system-site-packages $(DRIVERS)/python
	sed 's/==.*//' python/tests/requirements.txt test/guarantees/database/requirements.txt >$(DRIVERS)/requirements.txt
	$(DRIVERS)/python/bin/python $(PIP_INSTALL) --upgrade -r $(DRIVERS)/requirements.txt
	$(DRIVERS)/python/bin/python -m pip freeze
	npm install --prefix $(DRIVERS) --silent --no-audit --no-fund pg@latest
	npm ls --prefix $(DRIVERS) --depth 0 pg

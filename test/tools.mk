# Installs the tools of the tests. "make setup-NAME" makes the target NAME of this file.
#
# test/harness/link-tools.sh names the tools' folders by a checksum of the lines that pin a version here.
# So a change to such a line, or to their order, installs everything again.

LINT_VERSION := v2.12.0
PROTON_VERSION := 0.40.0

GO     ?= go
CACHE  := .cache
BIN    := $(CACHE)/bin
PROTON := $(CACHE)/proton
RHEA   := $(CACHE)/rhea
STOMP  := $(CACHE)/stomp
APT    := $(CURDIR)/test/harness/apt/apt.sh
WITH   := GOBIN="$(CURDIR)/$(BIN)"
PIP    := -m pip install -q --disable-pip-version-check
NPM     = npm install --prefix "$$(realpath $(@D))" --silent --no-audit --no-fund
FETCH  := mvn -q -B org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy
SPRING_EXAMPLES := examples/spring/target/ready examples/shop/mailer/target/ready
STARTER_TESTS := jms/spring/test/target/boot3/ready jms/spring/test/target/boot4/ready

NAMES := all unit tests lint lint-java compat long dist site jms spring spring-artemis
NAMES += modules clients long-clients client-programs helm mysql orms shop keycloak
# Make would take the name of a folder, as in "make setup-test", for a target that is up to date.
FOLDERS := $(filter-out $(NAMES),$(wildcard *))
.PHONY: $(NAMES) $(FOLDERS)

# The groups.

all: tests lint compat

# The race detector needs a C compiler, and oncesql a database. Without the others, "make test" skips a few tests.
unit: debian-compiler debian-postgres $(BIN)/promtool debian-utilities jms

tests: unit modules jms/spring/test/target/boot4/ready $(PROTON)/ready $(RHEA)/ready debian-mariadb \
	debian-pgbouncer $(CACHE)/console/ready debian-browser client-programs $(STOMP)/ready \
	$(PROTON)/libraries debian-directory

lint: $(BIN)/golangci-lint $(BIN)/shellcheck $(BIN)/actionlint $(CACHE)/java/ready $(CACHE)/python/ready \
	$(CACHE)/console/ready $(STOMP)/ready $(PROTON)/libraries

# The linters compile our Java programs with these.
lint-java: jms jms/spring/test/target/boot3/ready $(SPRING_EXAMPLES) spring-artemis clients

compat: $(BIN)/apidiff $(CACHE)/java/ready jms

long: all spring long-clients $(CACHE)/brokers/ready spring-artemis debian-php $(PROTON)/drivers mysql \
	$(CACHE)/integrations/ready orms shop debian-xfs $(CACHE)/wheel/ready

dist: $(BIN)/nfpm $(BIN)/cyclonedx-gomod helm jms $(CACHE)/wheel/ready $(STOMP)/ready

site: $(CACHE)/site-tools/ready

jms: test/harness/jms/target/ready

spring: $(SPRING_EXAMPLES) $(STARTER_TESTS)

spring-artemis: examples/spring-artemis/target/ready

$(FOLDERS):
	$(error there is nothing to set up with the name "$@"; use one of: $(NAMES))

debian-%:
	@test/harness/apt/need.sh $*

# Some tests build programs without a network. The modules need different versions of some dependencies.
modules:
	$(GO) mod download
	GOWORK=off $(GO) -C test mod download
	$(GO) -C packaging/mkimage mod download

# The tools of a release.

$(BIN)/nfpm:
	$(WITH) GOARCH= $(GO) install github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.43.0

$(BIN)/cyclonedx-gomod:
	$(WITH) GOARCH= $(GO) install github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0

$(CACHE)/wheel/ready: packaging/server/requirements.txt | $(PROTON)/ready
	rm -rf $(@D)
	$(PROTON)/bin/python $(PIP) --no-deps --target $(@D) -r $<
	touch $@

helm:
	@test -x $(CACHE)/containers/bin/helm || ! command -v micromamba >/dev/null || \
		micromamba create -q -y -p "$$(realpath $(CACHE)/containers)" -c conda-forge kubernetes-helm docker-compose

# The theme would fetch the scripts for diagrams and for search from a CDN, so the site gets its own copies.
$(CACHE)/site-tools/ready: packaging/site/requirements.txt packaging/site/package.json | debian-python debian-node
	python3 -m venv "$$(realpath $(@D))"
	$(@D)/bin/python $(PIP) --no-compile -r $<
	cp packaging/site/package.json $(@D)/
	$(NPM) --ignore-scripts
	mkdir -p $(@D)/assets
	cp $(@D)/node_modules/@mermaid-js/tiny/dist/mermaid.tiny.js $(@D)/assets/mermaid.js
	cp $(@D)/node_modules/iframe-worker/shim/index.js $(@D)/assets/iframe-worker.js
	touch $@

# Python and Node.js.

$(PROTON)/ready: | debian-python debian-compiler
	@test/harness/apt/need.sh proton-headers
	python3 -m venv "$$(realpath $(PROTON))"
	$(PROTON)/bin/python $(PIP) "python-qpid-proton==$(PROTON_VERSION)"
	touch $@

$(PROTON)/libraries: python/tests/requirements.txt $(PROTON)/ready
	$(PROTON)/bin/python $(PIP) --no-compile -r $<
	touch $@

$(PROTON)/drivers: test/guarantees/database/requirements.txt $(PROTON)/libraries
	@test/harness/apt/need.sh mariadb-headers
	$(PROTON)/bin/python $(PIP) --no-compile -r $<
	touch $@

# These have a folder of their own, because the instrumentation needs another OpenTelemetry than the other tests.
$(CACHE)/integrations/ready: test/guarantees/database/integrations.txt | $(PROTON)/ready
	rm -rf $(@D)
	$(PROTON)/bin/python $(PIP) --no-compile --no-deps --target $(@D) -r $<
	touch $@

$(RHEA)/ready: test/harness/rhea/package.json | debian-node
	mkdir -p $(@D) && cp $< $(@D)/
	$(NPM)
	touch $@

$(CACHE)/console/ready: test/operations/console/package.json | $(RHEA)/ready
	mkdir -p $(@D) && cp $< $(@D)/
	$(NPM)
	touch $@

$(STOMP)/ready: test/clients/javascript/package.json | $(RHEA)/ready $(PROTON)/ready
	mkdir -p $(@D) && cp $< $(@D)/
	$(NPM)
	$(PROTON)/bin/python -m pip install -q --disable-pip-version-check --upgrade --target $(STOMP)/python stomp.py==9.0.0
	touch $@

orms: $(CACHE)/orms/ready

# Prisma needs a newer Node.js than Debian 12 has.
# It would download its engine for migrations, which generating a client does not need.
ORM_NODE := $(CURDIR)/$(CACHE)/orms/node
$(CACHE)/orms/ready: $(wildcard test/harness/stomp/orms/*)
	rm -rf $(@D)
	micromamba create -q -y -p $(ORM_NODE) -c conda-forge nodejs=24
	cp $^ $(@D)/
	PATH="$(ORM_NODE)/bin:$$PATH" $(NPM) --ignore-scripts
	cd $(@D) && CHECKPOINT_DISABLE=1 PRISMA_SCHEMA_ENGINE_BINARY=/bin/true \
		node/bin/node node_modules/.bin/prisma generate --no-hints
	touch $@

SHOP_API := examples/shop/api
shop: $(SHOP_API)/node_modules/ready examples/shop/mailer/target/ready $(PROTON)/libraries debian-postgres

# The API gets this checkout's package, in place of the one that its package.json names.
$(SHOP_API)/node_modules/ready: $(CACHE)/orms/ready $(STOMP)/ready $(CURDIR)/package.json $(wildcard javascript/src/*) \
		$(SHOP_API)/package.json $(SHOP_API)/prisma/schema.prisma
	rm -rf $(@D)
	mkdir $(@D)
	packaging/npm.sh "$$(cat packaging/VERSION)" $(@D)
	cd $(SHOP_API) && PATH="$(ORM_NODE)/bin:$$PATH" npm install --silent --no-audit --no-fund --ignore-scripts \
		--no-save --no-package-lock oncemq@file:"$$(ls node_modules/*.tgz)"
	cd $(SHOP_API) && CHECKPOINT_DISABLE=1 PRISMA_SCHEMA_ENGINE_BINARY=/bin/true \
		$(ORM_NODE)/bin/node node_modules/.bin/prisma generate --no-hints
	touch $@

# Java.

REMEMBER = @test/harness/remember-java.sh $(@D)
OUR_JARS := jms/jakarta/target jms/javax/target jms/junit/target
INSTALLED_JARS := $(HOME)/.m2/repository/io/github/oncemq/*/$(file <packaging/VERSION)

test/harness/jms/target/ready: test/harness/jms/pom.xml $(wildcard jms/pom.xml jms/*/pom.xml) \
		$(shell find test/harness/jms/src jms/src jms/junit/src -type f) | debian-java
	$(REMEMBER) '$(OUR_JARS) $(@D)' \
		'cd jms; mvn -q -B -pl jakarta,javax,junit package dependency:copy-dependencies; cd ../$(@D:/target=); mvn -q -B package'
	touch $@

jms/spring/target/ready: test/harness/jms/target/ready $(shell find jms/spring/src -type f)
	$(REMEMBER) '$(@D) $(INSTALLED_JARS)' 'cd jms; mvn -q -B -pl spring -am install'
	touch $@

$(STARTER_TESTS): jms/spring/target/ready jms/spring/test/pom.xml $(shell find jms/spring/test/src -type f)
	rm -rf $(@D)
	$(REMEMBER) $(@D) 'cd jms/spring/test; mvn -q -B -P $(notdir $(@D)) test-compile dependency:copy-dependencies'
	touch $@

examples/spring/target/ready: $(shell find examples/spring/src -type f)
examples/shop/mailer/target/ready: $(shell find examples/shop/mailer/src -type f)
$(SPRING_EXAMPLES): %/target/ready: jms/spring/target/ready %/pom.xml
	rm -rf $(@D)
	cd $(@D:/target=) && mvn -q -B compile dependency:copy-dependencies -DoutputDirectory=target/lib -DincludeScope=runtime
	cd $(@D:/target=) && mvn -q -B dependency:copy-dependencies -DoutputDirectory=target/test-lib
	touch $@

examples/spring-artemis/target/ready: examples/spring-artemis/pom.xml \
		$(shell find examples/spring-artemis/src -type f) | jms
	rm -rf $(@D)
	cd $(@D:/target=) && mvn -q -B compile dependency:copy-dependencies -DoutputDirectory=target/lib -DincludeScope=runtime
	touch $@

clients: | jms
	test/harness/clients/fetch.sh $(CACHE)/clients

long-clients: | jms
	test/harness/clients/fetch.sh $(CACHE)/clients long

# A test would compile these itself, but others would wait for it with their time limits running.
CLIENTS := sed -nE '/^\# LONG/q; s/^((imq|hornetq|artemis|activemq)-[0-9.]+) .*/\1/p' test/harness/clients/clients.txt
client-programs: clients
	for client in $$($(CLIENTS)); do test/harness/clients/run.sh $$client --classpath >/dev/null || exit; done

# Servers.

# These are unpacked, because installing Debian's package would start a server.
$(BIN)/promtool $(BIN)/prometheus:
	mkdir -p $(BIN) && cd $(CACHE) && rm -f prometheus_*.deb && $(APT) download prometheus
	dpkg-deb --fsys-tarfile $(CACHE)/prometheus_*.deb | tar -x -C $(BIN) --strip-components 3 ./usr/bin/$(@F)

mysql: $(CACHE)/mysql/8.4/ready $(CACHE)/mysql/9/ready

$(CACHE)/mysql/%/ready:
	rm -rf $(@D)
	micromamba create -q -y -p $(abspath $(@D)) -c conda-forge 'mysql-server=$*'
	touch $@

$(CACHE)/brokers/ready: test/operations/bridge/install.sh | jms
	sh $< $(@D)

# The brokers that "make compare" measures.
%/versions: test/bench/compare/install.sh | jms
	sh $< $*

$(STOMP)/artemis/ready: | jms
	mkdir -p $(@D)
	cd $(@D) && $(FETCH) -Dartifact=org.apache.activemq:apache-artemis:2.44.0:tar.gz:bin -DoutputDirectory=.
	cd $(@D) && tar -xzf *.tar.gz --strip-components 1 && rm *.tar.gz
	touch $@

$(CACHE)/appservers/ready: | jms debian-unzip
	$(FETCH) -Dartifact=org.wildfly:wildfly-dist:39.0.1.Final:zip -DoutputDirectory=$(CURDIR)/$(@D)
	$(FETCH) -Dartifact=fish.payara.distributions:payara:6.2025.9:zip -DoutputDirectory=$(CURDIR)/$(@D)
	touch $@

KEYCLOAK_VERSION := 26.7.3
keycloak: $(CACHE)/keycloak-$(KEYCLOAK_VERSION)/ready
	ln -sfn keycloak-$(KEYCLOAK_VERSION) $(CACHE)/keycloak

$(CACHE)/keycloak-%/ready: | jms
	$(FETCH) -Dartifact=org.keycloak:keycloak-quarkus-dist:$*:tar.gz -DoutputDirectory=$(CURDIR)/$(CACHE)
	tar xzf $(CACHE)/keycloak-quarkus-dist-$*.tar.gz -C $(CACHE)
	touch $@

# The linters, and the tools that compare releases.

APIDIFF_VERSION := v0.0.0-20261211212107-2c960c75c82f
SHELLCHECK_VERSION := 0.9.0-1
RUFF_VERSION       := 0.17.5
MYPY_VERSION       := 2.4.1

$(BIN)/golangci-lint:
	$(WITH) $(GO) install github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$(LINT_VERSION)

$(BIN)/apidiff:
	$(WITH) $(GO) install golang.org/x/exp/cmd/apidiff@$(APIDIFF_VERSION)

$(BIN)/actionlint:
	GOBIN=$(abspath $(BIN)) $(GO) install github.com/rhysd/actionlint/cmd/actionlint@v1.7.12

# The pinned version is Debian 12's. Other distributions don't have it, and get their own.
$(BIN)/shellcheck:
	mkdir -p $(BIN) && cd $(CACHE) && { apt-get download -qq shellcheck=$(SHELLCHECK_VERSION) || \
		$(APT) download shellcheck; }
	dpkg-deb --fsys-tarfile $(CACHE)/shellcheck_*.deb | tar -x -C $(BIN) --strip-components 3 ./usr/bin/shellcheck

$(CACHE)/java/ready: test/release/lint/pom.xml | jms
	MAVEN_OPTS="-XX:TieredStopAtLevel=1 $$MAVEN_OPTS" mvn -q -B -f $< -Dtools=$(abspath $(@D)) validate
	touch $@

$(CACHE)/python/ready: | $(PROTON)/ready
	$(PROTON)/bin/python $(PIP) --no-compile --target $(@D) ruff==$(RUFF_VERSION) mypy==$(MYPY_VERSION)
	touch $@

# Other toolchains. Each is a folder NAME-VERSION with that package of conda-forge.

TOOLCHAINS := $(or $(realpath $(CACHE)/toolchains),$(abspath $(CACHE)/toolchains))
.PRECIOUS: $(TOOLCHAINS)/%/ready

$(TOOLCHAINS)/%/ready:
	@command -v micromamba >/dev/null || { echo "$* comes from conda-forge: install micromamba first" >&2; exit 1; }
	rm -rf $(@D)
	micromamba create -q -y -p $(@D) -c conda-forge $(subst -,=,$*) $(if $(filter python-%,$*),pip)
	touch $@

# Proton's own set-up installs what pip needs to compile it.
$(TOOLCHAINS)/%/libraries: python/tests/requirements.txt $(TOOLCHAINS)/%/ready | $(PROTON)/ready
	$(@D)/bin/python $(PIP) --no-compile --root-user-action=ignore -r $< python-qpid-proton==$(PROTON_VERSION)
	touch $@

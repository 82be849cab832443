# The linters and their tools. The top-level Makefile includes this file.
DIRS ?=
JAVA_TOOLS         := $(CACHE)/java
PYTHON_TOOLS       := $(CACHE)/python
SHELLCHECK_VERSION := 0.9.0-1
RUFF_VERSION       := 0.17.5
MYPY_VERSION       := 2.4.1

lint: setup-lint ## Start here: run all linters, on the whole checkout or on DIRS
	test/release/lint/lint.sh $(DIRS)

setup-lint: $(LINT) $(BIN)/shellcheck $(BIN)/actionlint $(JAVA_TOOLS)/ready $(PYTHON_TOOLS)/ready

setup: setup-lint

$(BIN)/actionlint:
	GOBIN=$(abspath $(BIN)) $(GO) install github.com/rhysd/actionlint/cmd/actionlint@v1.7.12

# The pinned version is Debian 12's. Other distributions don't have it, and get their own.
$(BIN)/shellcheck:
	mkdir -p $(BIN) && cd $(CACHE) && { apt-get download -qq shellcheck=$(SHELLCHECK_VERSION) || \
		$(APT) download shellcheck; }
	dpkg-deb --fsys-tarfile $(CACHE)/shellcheck_*.deb | tar -x -C $(BIN) --strip-components 3 ./usr/bin/shellcheck

$(JAVA_TOOLS)/ready: test/release/lint/pom.xml | build-jms
	MAVEN_OPTS="-XX:TieredStopAtLevel=1 $$MAVEN_OPTS" mvn -q -B -f $< -Dtools=$(abspath $(JAVA_TOOLS)) validate
	touch $@

$(PYTHON_TOOLS)/ready: | $(PROTON)/ready
	$(PROTON)/bin/python -m pip install -q --disable-pip-version-check --no-compile --target $(PYTHON_TOOLS) \
		ruff==$(RUFF_VERSION) mypy==$(MYPY_VERSION)
	touch $@

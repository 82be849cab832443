# Checks that released programs keep working and that the project installs.
# The top-level Makefile includes this file.
APIDIFF_VERSION := v0.0.0-20261211212107-2c960c75c82f

test-compat: setup-compat $(REPORT) ## Release: compare the public surface with that of every release
	cd test && ONCEMQ_SETUP=1 ONCEMQ_LONG=1 $(TEST) ./release/compat

test-compat-last: setup-compat $(REPORT) ## Parts of the check: compare the public surface with that of the last release
	cd test && ONCEMQ_SETUP=1 $(TEST) ./release/compat

test-install: setup-postgres ## Release: install the binary and the Go packages from a git repository, and run them
	cd test && ONCEMQ_SETUP=1 $(GO) test -count=1 ./release/install

test-deb: dist-host ## Release: unpack the Debian package and run the demo with its binary
	cd test && ONCEMQ_DEB="$$(realpath ../dist/*.deb)" $(GO) test -count=1 -run TestDebianPackage ./release/install

setup-compat: $(BIN)/apidiff $(JAVA_TOOLS)/ready build-jms

setup: setup-compat

$(BIN)/apidiff:
	GOBIN=$(abspath $(BIN)) $(GO) install golang.org/x/exp/cmd/apidiff@$(APIDIFF_VERSION)

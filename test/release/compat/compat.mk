# Checks that released programs keep working and that the project installs.
# The top-level Makefile includes this file, and .ci/run calls its targets.
APIDIFF_VERSION := v0.0.0-20261211212107-2c960c75c82f

test-compat: setup-compat ## Release: compare the public surface with that of every release
	cd test && ONCEMQ_SETUP=1 $(GO) test -count=1 -timeout 30m ./release/compat

test-install: setup-databases ## Release: install the binary and the Go packages from a git repository, and run them
	cd test && ONCEMQ_SETUP=1 $(GO) test -count=1 ./release/install

test-deb: dist-host ## Release: unpack the Debian package and run the demo with its binary
	cd test && ONCEMQ_DEB="$$(realpath ../dist/*.deb)" $(GO) test -count=1 -run TestDebianPackage ./release/install

setup-compat: $(BIN)/apidiff $(JAVA_TOOLS)/ready build-jms

setup: setup-compat

$(BIN)/apidiff:
	GOBIN=$(abspath $(BIN)) $(GO) install golang.org/x/exp/cmd/apidiff@$(APIDIFF_VERSION)

# Earlier names of the targets. The top-level Makefile includes this file.
amqp: test-amqp
appservers: test-appservers
boot: test-systemd
browser: setup-browser
clients: setup-clients
compat: test-compat
console-speed: bench-console
crash: test-crash-images
databases: setup-databases
differential: test-differential
faults: test-faults
fixtures: record-fixtures
guarantees: test-guarantees
guides: test-guides
install-check: test-install
interop: test-processes
invariants: test-invariants
jms: build-jms
model: test-model
mutants: test-mutants
mutants-short: test-mutants-short
package-check: test-deb
packaging: test-packaging
power: test-power-loss
prometheus: test-prometheus
qemu: setup-qemu
record: record-replay-logs
reference: generate-reference
replay: test-replay
screenshots: generate-screenshots
small-disk: test-small-disk
soak: test-soak
spring: build-spring
spring-artemis: build-spring-artemis
suites: test-external
tools: setup-tools
unit: test-unit
vuln: check-vulnerabilities

# The steps of the long check on one subject.
long-activemq: long/clients/activemq
long-activemq-cuts: long-activemq
long-bridges: long-sim-bridges long/operations/bridge bench-bridges
long-clients: test-external test-keycloak test-samba test-stomp $(addprefix long/,$(filter clients/%,$(TEST_PACKAGES)))
long-database: long/guarantees/database
long-examples: long-database
long-failover: long-sim-standby $(addprefix long/,guarantees/delivery clients/qpid operations/deployment operations/upgrade)
long-faults: long/guarantees/faults
long-disk-faults: long-faults
long-mutants: test-mutants
long-platforms: test-cross test-replay test-prometheus test-appservers
long-soak: setup-tools test-soak test-power-loss
long-storage: test-crash-images test-small-disk long-heavy-race
long-workers: $(addprefix long/,guarantees/workers clients/python)
long-mutants-scripted: test-mutants-scripted

# Shares of a step, such as long-fuzz-2 and long/guarantees/faults/1.
long-mutants-%:
	$(MAKE) test-mutants-seeds MUTANT_SHARE=$*/3

long-fuzz-%:
	SHARE=$*/4 $(MAKE) fuzz SECONDS=60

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

# share is a shell command that prints a pattern for the $(2)th share of the tests of package $(1).
share    = $$($(GO) test -list '^Test' ./$(1) | grep '^Test' | awk 'NR % $(SHARES_$(1)) == $(2) - 1' | paste -sd '|')
selected = $(if $(filter Test%,$(2)),$(2),$(call share,$(1),$(2)))

# The stock clients of Open MQ, HornetQ and Artemis. The top-level Makefile includes this file.
.PHONY: clients

clients: | jms ## the JMS clients that test/clients/clients.txt lists
	test/clients/fetch.sh $(CACHE)/clients

setup-tests: clients

PROGRAMS ?= 5000

.PHONY: differential
differential: clients ## PROGRAMS generated programs from SEED on, against the real Artemis, the real Open MQ and OncemQ; FOR=5m stops early
	cd test && ONCEMQ_SETUP=1 $(GO) test ./clients/differential -count=1 -timeout 0 -v \
		-programs $(PROGRAMS) -seed $(SEED) -for $(FOR)

.PHONY: spring-artemis
spring-artemis: examples/spring-artemis/target/ready ## the Spring Boot example that uses Artemis's client

examples/spring-artemis/target/ready: examples/spring-artemis/pom.xml $(shell find examples/spring-artemis/src -type f) | jms
	rm -rf examples/spring-artemis/target
	cd examples/spring-artemis && mvn -q -B compile dependency:copy-dependencies -DoutputDirectory=target/lib -DincludeScope=runtime
	touch $@

setup-tests lint: spring-artemis

APPSERVERS := org.wildfly:wildfly-dist:39.0.1.Final:zip fish.payara.distributions:payara:6.2025.9:zip

$(CACHE)/appservers/ready: | jms
	@command -v unzip >/dev/null || { apt-get update -qq && apt-get install -y -qq unzip; }
	for artifact in $(APPSERVERS); do mvn -q -B org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy \
		-Dartifact=$$artifact -DoutputDirectory=$(CURDIR)/$(@D) || exit; done
	touch $@

# The servers listen on fixed ports, some on all addresses, so they get a network of their own.
SERVERS ?= WildFly|Payara
.PHONY: appservers
appservers: build clients databases tools $(CACHE)/appservers/ready ## a message-driven bean with XA on WildFly and Payara, under kills; as root
	cd test && $(GO) test -c -o ../$(BIN)/appservers ./database
	cd test/database && ONCEMQ_APPSERVERS=$(CURDIR)/$(CACHE)/appservers unshare --net --pid --mount-proc --kill-child \
		sh -c 'ip link set lo up && ../../$(BIN)/appservers -test.v -test.run "$(SERVERS)"'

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

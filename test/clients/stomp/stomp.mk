# The STOMP clients, and the real Artemis to compare with. The top-level Makefile includes this file.
STOMP := $(CACHE)/stomp

setup-tests setup-lint: $(STOMP)/ready

$(STOMP)/ready: test/clients/javascript/package.json | $(RHEA)/ready $(PROTON)/ready
	mkdir -p $(STOMP) && cp $< $(STOMP)/
	npm install --prefix "$$(realpath $(STOMP))" --silent --no-audit --no-fund
	$(PROTON)/bin/python -m pip install -q --disable-pip-version-check --upgrade --target $(STOMP)/python stomp.py==9.0.0
	touch $@

setup-long test-stomp: setup-php

setup-php: ## Set-up: install PHP and its STOMP extension
	@php --ri stomp >/dev/null 2>&1 || $(APT) install php-cli php-stomp

$(STOMP)/artemis/ready: | build-jms
	mkdir -p $(@D) && cd $(@D) && mvn -q -B org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy \
		-Dartifact=org.apache.activemq:apache-artemis:2.44.0:tar.gz:bin -DoutputDirectory=. && \
		tar -xzf *.tar.gz --strip-components 1 && rm *.tar.gz
	touch $@

test-stomp: $(STOMP)/ready $(STOMP)/artemis/ready setup-long-clients ## Tests of one subject: run the STOMP clients and Spring's broker relay, and compare with the real Artemis
	cd test && ONCEMQ_SETUP=1 ONCEMQ_LONG=1 ONCEMQ_ARTEMIS=$(abspath $(STOMP)/artemis) $(GO) test -v -count=1 ./clients/stomp

# The directory and the identity provider for the tests of external users. The top-level Makefile includes this file.
KEYCLOAK_VERSION := 26.7.3
KEYCLOAK         := $(CACHE)/keycloak-$(KEYCLOAK_VERSION)

setup-tests: setup-directory

setup-directory: ## Set-up: install OpenLDAP
	@ls /usr/sbin/slapd /usr/bin/ldapadd >/dev/null 2>&1 || { apt-get update -qq && \
		DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends slapd ldap-utils; }

$(KEYCLOAK)/ready: | build-jms
	mvn -q -B org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy -DoutputDirectory=$(CURDIR)/$(CACHE) \
		-Dartifact=org.keycloak:keycloak-quarkus-dist:$(KEYCLOAK_VERSION):tar.gz
	tar xzf $(CACHE)/keycloak-quarkus-dist-$(KEYCLOAK_VERSION).tar.gz -C $(CACHE)
	touch $@

test-keycloak: $(KEYCLOAK)/ready $(CONSOLE_TOOLS)/ready setup-browser ## Tests of one subject: log in through a real Keycloak, with clients and with the console in a browser
	cd test && ONCEMQ_KEYCLOAK=$(abspath $(KEYCLOAK)) $(GO) test -v -count=1 -timeout 0 -run Keycloak ./logins

long-clients: test-keycloak

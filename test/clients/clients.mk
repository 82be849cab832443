# The stock clients of Open MQ, HornetQ and Artemis. The top-level Makefile includes this file.
.PHONY: clients

clients: | jms ## the JMS clients that test/clients/clients.txt lists
	test/clients/fetch.sh $(CACHE)/clients

setup-tests: clients

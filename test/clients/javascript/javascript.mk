# The npm package's checks. The top-level Makefile includes this file.

test-javascript: setup-long ## Tests of one subject: run all tests of the npm package in their long form
	$(LONG_TEST) -v ./clients/javascript
	$(LONG_TEST) -v ./guarantees/workers -run 'Promises/^node|Examples/node|Examples/copied'

bench-javascript-costs: build $(STOMP)/ready ## Benchmarks: measure the npm package's encoding and memory
	cd test && ONCEMQ=$(CURDIR)/bin/oncemq $(GO) test ./clients/javascript -v -timeout 0 -run '^$$' \
		-bench 'Encoding|Memory' -benchtime 1x

bench-javascript: build $(STOMP)/ready | $(PEERS)/rabbit ## Benchmarks: compare the npm package with amqplib; needs root
	cd test && ONCEMQ=$(CURDIR)/bin/oncemq TMPDIR=/var/tmp $(GO) test ./clients/javascript -v -timeout 0 -run '^$$' \
		-exec 'unshare --net --pid --mount-proc --kill-child' -bench Amqplib -benchtime 1x -rabbitmq $(PEERS)/rabbit

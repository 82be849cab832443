#!/usr/bin/env bash
# The commands of "make bench-NAME". test/bench/README.md and docs/reference/costs.md describe them.
# shellcheck source=test/harness/steps/common.sh
. test/harness/steps/common.sh

# bench runs the benchmarks that match $1 once.
bench() { alone -v -run '^$' -bench "$1" -benchtime 1x "${@:2}"; }

use_binary() {
	make build
	export ONCEMQ=$PWD/bin/oncemq
}

needs_rabbitmq() { [ -e "$PEERS/rabbit" ] || needs "$PEERS/versions"; }

# build_commit builds the binary of the commit $1 as the file $2.
build_commit() {
	rm -rf "$2.src"
	mkdir -p "$2.src"
	git archive "$1" | tar -x -C "$2.src"
	"$GO" -C "$2.src" build -buildvcs=false -o "$PWD/$2" ./cmd/oncemq
	rm -rf "$2.src"
}

case $1 in
activemq)
	needs long-clients
	bench . ./clients/activemq -speed.nodes 1
	bench . ./clients/activemq -speed.nodes 3
	;;
client-memory)
	needs jms
	make bench-javascript-costs
	ONCEMQ=$PWD/bin/oncemq PYTHONPATH=python python3 test/clients/python/memory.py
	bench 'MemoryOverCalls|FactoryMemory' ./clients/goclient ./clients/qpid
	;;
console)
	needs .cache/console/ready debian-browser
	process_test -run '^$' -bench Console -benchtime 1x ./operations/console
	;;
cpu) # needs perf and root; see CPU=-help
	make build
	binaries=(bin/oncemq)
	for commit in $AGAINST; do
		[ -e ".cache/against/$commit" ] || build_commit "$commit" ".cache/against/$commit"
		binaries+=(".cache/against/$commit")
	done
	"$GO" -C test build -o ../.cache/bin/cpu ./bench/cpu
	# CPU has flags as one would type them, with any quotes.
	sh -c ".cache/bin/cpu ${CPU:-} ${binaries[*]}"
	;;
duplicate-ids) # compares with the last release, or with the binary in ONCEMQ_BEFORE
	use_binary
	bench DuplicateIDs ./bench/commands
	;;
failover) # FAILOVER can have the flags -only, -rounds and -jms; without it, the manual's table is rewritten
	use_binary
	needs jms/spring/target/ready long-clients .cache/proton/ready .cache/stomp/ready
	# shellcheck disable=SC2086 # one word for each flag
	bench BenchmarkFailover ./bench/failover ${FAILOVER:--table ../compare/failover.txt}
	[ -n "${FAILOVER:-}" ] || make compare PEERS= COMPARE="-parts none"
	;;
needless-failovers)
	use_binary
	needs jms/spring/target/ready long-clients .cache/proton/ready .cache/stomp/ready
	bench Needless ./bench/failover
	;;
idle)
	bench 'IdleConsumers|Crowd$' ./bench/commands
	;;
javascript) # needs root
	use_binary
	needs .cache/stomp/ready
	needs_rabbitmq
	TMPDIR=/var/tmp process_test ./clients/javascript -v -timeout 0 -run '^$' -bench Amqplib -benchtime 1x \
		-exec 'unshare --net --pid --mount-proc --kill-child' -rabbitmq "$PEERS/rabbit"
	;;
javascript-costs)
	use_binary
	needs .cache/stomp/ready
	process_test ./clients/javascript -v -timeout 0 -run '^$' -bench 'Encoding|Memory' -benchtime 1x
	;;
job-queues) # JOB_QUEUES can have the flags of run.py; without it, the manual's table is rewritten
	use_binary
	needs debian-postgres debian-python orms
	# shellcheck disable=SC2086 # one word for each flag
	PATH=$PWD/.cache/orms/node/bin:$PATH python3 -B test/bench/service/run.py \
		${JOB_QUEUES:---table test/bench/compare/job-queues.txt}
	[ -n "${JOB_QUEUES:-}" ] || make compare PEERS= COMPARE="-parts none"
	;;
logins)
	needs debian-directory
	process_test -run '^$' -bench DirectoryFailover -benchtime 1x ./operations/logins
	;;
outbox)
	needs debian-postgres debian-pgbouncer debian-mariadb .cache/proton/libraries
	bench RelayBesideBlockedRows ./guarantees/database
	;;
outbox-java)
	needs debian-postgres debian-pgbouncer debian-mariadb mysql jms
	bench JavaRelay ./guarantees/database
	;;
python) # needs root
	use_binary
	needs .cache/proton/libraries
	needs_rabbitmq
	PYTHONPATH=python isolated .cache/proton/bin/python test/clients/python/compare.py "$PEERS/rabbit" \
		--page test/bench/README.md
	;;
round-trips)
	needs jms/spring/target/ready long-clients .cache/proton/ready
	ONCEMQ_SETUP=1 process_test -v -run RoundTripsAreAsDocumented ./bench/distance -round-trip 200ms
	;;
serial-groups)
	bench SerialGroups ./bench/commands
	;;
service)
	needs debian-postgres .cache/proton/libraries .cache/stomp/ready orms
	bench 'GoService|PythonService|ServiceBeside' ./guarantees/database ./clients/javascript
	;;
standby)
	process_test -v -run TestBenchmarkStandbyLatency ./operations/deployment -bench-standby
	;;
syncs) # needs root
	make compare PEERS= COMPARE="-syncs 0,1ms,5ms -duration 10s ${COMPARE:-}"
	;;
volumes) # needs root; compares with the first commit in AGAINST
	needs debian-xfs
	commit=${AGAINST%% *}
	[ -e ".cache/against/$commit" ] || build_commit "$commit" ".cache/against/$commit"
	make compare PEERS= COMPARE="-pairs -before .cache/against/$commit ${COMPARE:-}"
	;;
*) unknown "$1" ;;
esac

#!/usr/bin/env bash
# The commands of "make test-NAME". test/long.txt and .ci/run say which of them run when.
# Counts are small, unless NIGHTLY=1 or the count's own variable is set.
# Random runs take a new seed, unless SEED is set.
# shellcheck source=test/harness/steps/common.sh
. test/harness/steps/common.sh
SEED=${SEED:-$((1000000 + RANDOM * 32768 + RANDOM))}

# by_night prints its second argument in a nightly run, and otherwise its first.
by_night() { if [ -n "$ONCEMQ_NIGHTLY" ]; then echo "$2"; else echo "$1"; fi; }

# long_form runs packages under test/, with $1 tests at once.
long_form() { long reported_test -parallel="$1" -timeout="$(by_night 1h 0)" "${@:2}"; }

simulate() {
	process_test ./guarantees/sim -run 'TestSeeds$' -timeout 0 -v -seeds "$1" -seed "$2" \
		-jobs "${JOBS:-0}" -without "${SKIP:-}" -for "${FOR:-0}"
}

differential() {
	needs long-clients
	long process_test ./clients/differential -timeout 0 -v -run "/$1" -programs "${PROGRAMS:-5000}" -seed "$SEED" -for "$2"
}

# with_mutants puts the mutants into all later builds, and sets $edited to the packages that have some. Run those builds
# in the module test/: with -trimpath, each module would compile the product once more.
with_mutants() {
	edited=$("$GO" run ./internal/testing/mutant/mkoverlay)
	export GOFLAGS="$GOFLAGS -overlay=$PWD/.cache/mutants/overlay.json"
}

# replay applies the recorded logs with a build for the architecture $1. If $2 is not empty, it is the emulator.
replay() { GOARCH=$1 go_test ${2:+-exec "$2"} ./internal/broker/state -run 'TestReplay$' -logs "$PWD/.cache/replay"; }

case $1 in

# The long form of whole packages.

package) # "make long/PACKAGE"
	if ! compgen -G "test/${2:-}/*_test.go" >/dev/null; then
		echo "test/${2:-} is no package of tests. Name one as in \"make long/clients/qpid\"." >&2
		exit 2
	fi
	quick_jvm
	needs long
	# Most tests wait much of their time. The fault scenarios and large counts need the machine for themselves.
	case $2 in
	guarantees/faults) long_form 1 "./$2" ;;
	clients/activemq) long_form 8 "./$2" ;;
	*) long_form "$(by_night 3 1)" "./$2" ;;
	esac
	;;
rest) # each package that no other step has, so that a new one is never left out
	needs long
	packages=$(.cache/report list rest)
	# shellcheck disable=SC2086 # one word for each package
	long_form "$(by_night 3 1)" $packages
	;;
unit-long)
	needs .cache/bin/promtool
	long .cache/report unit all frames
	;;
race-long)
	needs debian-postgres
	long .cache/report unit race
	;;
race-heavy)
	.cache/report unit heavy-packages heavy-tests
	;;

# Simulations and random tests.

sim) # "make sim"
	simulate "${SEEDS:-1000}" "$SEED"
	;;
seeds-short) # the first seeds, and all that have ever failed
	simulate 200 1
	long process_test ./guarantees/sim -run TestSeedsThatOnceFailedPass
	;;
seeds)
	simulate "$(by_night 1000 50000)" "$SEED"
	;;
standby-seeds)
	process_test -timeout 0 -run 'TestSeeds$' ./guarantees/sim -standby -seeds "$(by_night 50 1000)"
	;;
bridge-seeds)
	long go_test ./internal/testing/sim -run 'TestBridgeMoves|TestEveryBridge' -timeout 0 \
		-bridge.stride "$(by_night 13 1)" -bridge.seeds "$(by_night 50 3000)" -bridge.seed "$SEED"
	;;
operators) # a cluster under a random operator
	go_test ./internal/testing/sim/operators -timeout 0 -seeds "$(by_night 5000 20000)" -seed "$SEED"
	;;
links) # every pattern of one-way link failures
	go_test ./internal/testing/sim -run TestClientsWorkAgainWhateverLinksFailOneWay -all-patterns -timeout 0
	;;
model) # histories against the reference model, and the isolation of users
	long go_test ./internal/testing/reference -timeout 0 \
		-model.seed="$SEED" -model.seeds="${HISTORIES:-$(by_night 1000 20000)}"
	long go_test ./internal/admin ./internal/protocol/*/frontend -timeout 0 -run StayWithinTheirGrants \
		-isolation.seed="$SEED" -isolation.seeds="${ISOLATIONS:-$(by_night 200 10000)}"
	;;
chaos) # random commands for the state machine, for SECONDS
	go_test ./internal/broker/state -v -timeout 0 -run 'TestChaos$' \
		-chaos.seed="$SEED" -chaos.for="${STEP_SECONDS:-$(by_night 60 1200)}s"
	;;
fuzz) # each fuzz target for SECONDS
	sh test/harness/fuzz.sh "${STEP_SECONDS:-$(by_night 2 60)}"
	;;
crash-images) # reopens a data directory after simulated power losses
	go_test ./internal/storage/datadir -run 'TestCrashImages$' -timeout 0 -v \
		-images "${IMAGES:-$(by_night 3000 100000)}" -seed "$SEED"
	;;
small-disk) # fills and frees a small simulated disk, and then one of the smallest real size
	fill=(./internal/cluster/replica -run TestSmallDiskAlwaysAcceptsSendsAgain -timeout 0 -disk.seed "$SEED")
	go_test "${fill[@]}" -disk.seeds "${DISKS:-$(by_night 5 500)}"
	go_test "${fill[@]}" -disk.seeds "${REAL_DISKS:-$(by_night 1 10)}" -disk.mib 240
	;;
forwarding) # random messages through random chains of routes, moves, bridges and exports
	alone ./guarantees/forwarding -forward.chains 10000 -forward.seed "$SEED"
	;;

# Deliberate bugs, which the tests must find.

mutants-short) # one of each kind of rule: durability, commit, redelivery, fencing, duplicates, liveness and time
	some=log-not-synced,half-a-commit,rollback-keeps-deliveries,connections-outlive-epoch,client-numbers-anew
	some+=,leader-stays-forgotten,own-clock-before-a-majority
	with_mutants
	# shellcheck disable=SC2086 # one word for each package
	(cd test && run "$GO" build $edited)
	process_test ../internal/testing/sim -run TestScenariosFind -timeout 0
	process_test ./guarantees/sim -run 'TestMutants$' -timeout 0 -v -budget 200 -mutant "$some"
	;;
mutants-scripted)
	with_mutants
	export ONCEMQ_LONG=1
	process_test ../internal/testing/sim ../internal/testing/sim/operators -timeout 1h \
		-run 'TestScenariosFind|TestFormingFindsMutants|TestStandbyFindsMutants|TestBridgeSimulationFinds|TestSchedulesFind|TestCustomersFind|TestRatesFind'
	process_test ../internal/cluster/replica -timeout 1h \
		-run 'TestMembersFindMutants|TestSmallDiskTestFindsMissingHeadroom'
	process_test ../internal/broker/state -timeout 1h -v \
		-run 'TestSeededWorkersFindMutants|TestSendTestsFindMutants|TestOwnerTestsFindMutants'
	process_test ../internal/storage/repair -run TestRepairTestsFindMutants -timeout 1h
	process_test ../internal/storage/kv -run TestValueFileTestsFindMutants -timeout 1h
	process_test ../internal/storage/datadir -run TestCrashImagesFind -timeout 0 -v
	;;
mutants) # each of the simulator's, or only MUTANT, within BUDGET seeds
	with_mutants
	process_test ./guarantees/sim -run 'TestMutants$' -timeout 0 -v \
		-budget "${BUDGET:-2000}" -mutant "${MUTANT:-}" -share "${MUTANT_SHARE:-1/1}"
	;;
guards) # breaks each statement of SECURITY.md; many tests then fail by waiting in vain, so they run side by side
	needs tests debian-samba
	alone -v -parallel 8 ./release/guards -run "/${ONLY:-}"
	;;

# Faults of real processes.

demo) # exit code 2 says that the demo has found losses or duplicates, and it then keeps its data
	make build
	run bin/oncemq demo --duration 15s --rate 200 --seed 1 --json
	dir=$(mktemp -d)
	code=0
	run bin/oncemq demo --duration 20s --seed 7 --safety off --json --dir "$dir" || code=$?
	test "$code" = 2
	rm -r "$dir"
	;;
soak)
	needs debian-utilities
	ONCEMQ_LONG=1 ONCEMQ_SOAK_MINUTES=${MINUTES:-17} ONCEMQ_SEED=$SEED \
		process_test -v -timeout 0 -run TestRandomFaultCombinationsLoseNothing ./guarantees/faults
	;;
power-loss)
	needs debian-utilities debian-xfs
	ONCEMQ_LONG=1 ONCEMQ_SETUP=1 ONCEMQ_LOSSES=${LOSSES:-50} \
		process_test -v -timeout 0 -run 'TestPowerLossOfAllNodes|TestPowerCut' ./guarantees/faults
	;;
busy) # finds tests that depend on the machine's speed
	trap 'jobs -p | xargs kill' EXIT
	for _ in 1 2 3 4; do
		sh -c 'while :; do :; done' &
	done
	make test-all
	;;

# Other projects' programs.

external) # the suites in SHARED/suites, if that folder exists
	quick_jvm
	make build setup-clients
	NODES=${NODES:-$(by_night 3 '1 3')} sh test/clients/suites/run.sh "$THIRD_PARTY_TESTS/suites"
	;;
differential)
	differential "${BROKER:-}" "${FOR:-0}"
	;;
differential-artemis | differential-openmq | differential-activemq)
	differential "${1#*-}" 17m
	;;
moves)
	needs long-clients
	long process_test ./operations/migrate -timeout 0 -v -run TestMoveFrom -configurations "${MOVES:-300}" -seed "$SEED"
	;;
stomp)
	needs .cache/stomp/ready .cache/stomp/artemis/ready long-clients debian-php
	ONCEMQ_ARTEMIS=$PWD/.cache/stomp/artemis long process_test -v ./clients/stomp
	;;
appservers) # a message-driven bean with XA, under kills
	make build
	needs long-clients debian-postgres debian-pgbouncer debian-mariadb debian-utilities .cache/appservers/ready
	"$GO" -C test test -c -o ../.cache/bin/appservers ./guarantees/database
	export ONCEMQ_LONG=1 ONCEMQ_APPSERVERS=$PWD/.cache/appservers
	cd test/guarantees/database
	isolated ../../../.cache/bin/appservers -test.v -test.run "${SERVERS:-WildFly|Payara}"
	;;
keycloak)
	needs keycloak .cache/console/ready debian-browser
	ONCEMQ_KEYCLOAK=$(realpath .cache/keycloak) process_test -v -timeout 0 -run Keycloak ./operations/logins
	;;
samba) # its namespaces have no network, so the build downloads the binary's modules first
	needs debian-directory debian-samba
	make build
	process_test -v -exec "$PWD/test/operations/logins/samba.sh" -run Samba ./operations/logins
	;;
haproxy)
	needs long debian-haproxy
	ONCEMQ_HAPROXY=/usr/sbin/haproxy long process_test -v -run HAProxy ./operations/logins
	;;
prometheus)
	needs .cache/bin/promtool .cache/bin/prometheus helm
	PATH=$PWD/.cache/bin:$PWD/.cache/containers/bin:$PATH
	ONCEMQ_LONG=1 process_test -v -timeout 40m ./operations/monitoring
	;;
kubernetes)
	PARALLEL=${PARALLEL:-3} KEEP=${KEEP:-} bash test/operations/kubernetes/run.sh "${SCENARIO:-.}"
	;;

# The tests of the rows of conformance.md and of test/guarantees/guarantees.md.

amqp)
	needs long
	"$GO" -C test run ./clients/conformance
	;;
guarantees)
	needs long
	"$GO" -C test run ./clients/conformance -guarantees
	;;

# Releases.

compat-last) # compares the public surface with that of the last release
	needs compat
	ONCEMQ_SETUP=1 reported_test -timeout=30m ./release/compat
	;;
cross)
	for target in darwin/arm64 windows/amd64; do
		export GOOS=${target%/*} GOARCH=${target#*/}
		run "$GO" build -o /dev/null ./cmd/oncemq
		run "$GO" vet . ./oncesql ./oncetest
		run "$GO" -C onceotel vet ./...
	done
	;;
replay) # recorded logs give the same digests with one more feature level, and on amd64, amd64 v3 and arm64
	needs debian-qemu
	go_test -tags nextlevel ./internal/broker/state -run 'Level|Finalize|Next|Unknown|Replay'
	mkdir -p .cache/replay
	go_test ./internal/broker/state -run 'TestRecord$' -record "$PWD/.cache/replay/now.log.gz"
	amd='qemu-x86_64-static -cpu max'
	v3=$amd
	arm=qemu-aarch64-static
	case $(uname -m) in
	x86_64 | amd64) amd= ;;
	arm64 | aarch64) arm= ;;
	esac
	if grep -w bmi2 /proc/cpuinfo | grep -w fma | grep -w avx2 >/dev/null; then
		v3=
	fi
	GOAMD64=v1 replay amd64 "$amd"
	GOAMD64=v3 replay amd64 "$v3"
	replay arm64 "$arm"
	;;
systemd)
	make dist-host
	bash packaging/boot.sh
	;;
vulnerabilities)
	reported_test -timeout=30m ./release/vulnerabilities
	;;

*) unknown "$1" ;;
esac

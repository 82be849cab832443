#!/bin/sh
# Runs the third-party suites in the folder $1 against bin/oncemq: first a single node, then a follower of three.
# NODES=1 or NODES=3, and SUITES="joram rhea", run a part. The output ends with each suite's summary line. A failure is
# excused only if the client causes it by itself (see ../../harness/clients/joram.sh and watermill-race.sh).
# "run.sh restart DIR NODE" is for the suites that restart their broker.
# joram-layer is Joram through our JMS layer; by default it runs on three nodes only. PORTS is the ports' first 3 digits.
# joram-CLIENT is Joram through a client of clients/clients.txt, such as joram-imq-6.5.0.
set -u
here=$(cd "$(dirname "$0")" && pwd)
at=127.0.0.1:${PORTS:-216}

# serve starts node $2 of the cluster in the folder $1.
serve() {
	rm -f "$1/out$2" # or the previous run's "ready" could be read
	"$here/../../../bin/oncemq" serve --dev --node "$2" --data "$1/n$2" --listen "${at}7$2" --peer-listen "${at}8$2" \
		--admin "${at}9$2" --peers "$(cat "$1/peers")" >"$1/out$2" 2>>"$1/log$2" &
	echo $! >"$1/pid$2"
}

# ready waits up to 20 s until node $2 is ready.
ready() {
	for _ in $(seq 200); do
		grep -qs ready "$1/out$2" && return
		kill -0 "$(cat "$1/pid$2")" 2>/dev/null || break
		sleep 0.1
	done
	cat "$1/log$2"
	return 1
}

# stop stops node $2 and waits until it has exited.
stop() {
	kill "$(cat "$1/pid$2")" 2>/dev/null
	while kill -0 "$(cat "$1/pid$2")" 2>/dev/null; do sleep 0.05; done
}

if [ "$1" = restart ]; then
	stop "$2" "$3"
	serve "$2" "$3"
	ready "$2" "$3"
	exit
fi

suites=${1:?folder of the suites}
[ -d "$suites" ] || { echo "suites: skipped, they are other projects' and not part of this repository"; exit 0; }
dir=$(mktemp -d)
running=
end() {
	for node in $running; do stop "$dir" "$node"; done
	running=
	rm -rf "$dir"/n? "$dir"/out? "$dir"/log?
}
trap 'end; rm -rf "$dir"' EXIT
trap 'exit 1' INT TERM

failed=0
for nodes in ${NODES:-1 3}; do
	peers=1=${at}81
	[ "$nodes" = 1 ] || peers=$peers,2=${at}82,3=${at}83
	echo "$peers" >"$dir/peers"
	for node in $(seq "$nodes"); do
		serve "$dir" "$node"
		running="$running $node"
	done
	for node in $running; do ready "$dir" "$node" || exit 1; done
	follower=$(($(sed -n 's/.*leader \([0-9]\).*/\1/p' "$dir/out1") % nodes + 1))
	port=${at#*:}7$follower
	all="goamqp proton proton-examples rhea watermill joram joram-imq-6.5.0 joram-hornetq-2.4.9 joram-artemis-2.57.0"
	all="$all joram-activemq-6.4.0"
	[ "$nodes" = 1 ] || all="$all joram-layer"
	for suite in ${SUITES:-$all}; do
		echo "== $suite, nodes: $nodes"
		case $suite in
		joram-layer) sh "$here/joram-layer.sh" "$suites" 127.0.0.1 "$port" ;;
		joram-*) "$here/../../harness/clients/joram.sh" "$suites" "${suite#joram-}" 127.0.0.1 "$port" ;;
		*) RESTART="sh $here/run.sh restart $dir $follower" bash "$suites/$suite.sh" 127.0.0.1 "$port" ;;
		esac >"$dir/run" 2>&1 || { [ "$suite" = watermill ] && "$here/watermill-race.sh" "$dir/run"; } || failed=1
		cat "$dir/run"
		echo "$suite, nodes: $nodes: $(tail -n 1 "$dir/run")" >>"$dir/closing"
	done
	end
done
echo "== closing lines"
cat "$dir/closing"
exit $failed

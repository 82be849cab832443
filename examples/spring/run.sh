#!/usr/bin/env bash
# Runs the example with a temporary node until Ctrl-C. "make demo-spring" builds both, and adds a temporary database.
# ONCEMQ_LISTEN, ONCEMQ_ADMIN and SERVER_PORT change the addresses.
set -euo pipefail
cd "$(dirname "$0")"
export ONCEMQ_LISTEN=${ONCEMQ_LISTEN:-127.0.0.1:5672}
data=$(mktemp -d)
../../bin/oncemq serve --dev --data "$data" &
BROKER_URI="failover:(amqp://$ONCEMQ_LISTEN)" java -cp 'target/classes:target/lib/*' example.bank.Bank &
trap 'jobs -pr | xargs -r kill || true; wait; rm -rf "$data"' EXIT
wait -n

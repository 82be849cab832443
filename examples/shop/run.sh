#!/usr/bin/env bash
# Runs the shop with a temporary node until Ctrl-C. "make demo-shop" builds it, and adds a temporary PostgreSQL, which
# the variables PGPORT, PGUSER and PGPASSWORD describe. ONCEMQ_LISTEN, ONCEMQ_ADMIN, HTTP_PORT and BANK_PORT change the
# addresses.
set -euo pipefail
cd "$(dirname "$0")"
root=$PWD/../..
export ONCEMQ_LISTEN=${ONCEMQ_LISTEN:-127.0.0.1:5672} HTTP_PORT=${HTTP_PORT:-8080} BANK_PORT=${BANK_PORT:-8081}
export BROKER_URL=amqp://$ONCEMQ_LISTEN BANK_URL=http://127.0.0.1:$BANK_PORT
export PATH=$root/.cache/orms/node/bin:$root/.cache/proton/bin:$PATH PYTHONPATH=$root/python
data=$(mktemp -d)
trap 'jobs -pr | xargs -r kill || true; wait; rm -rf "$data"' EXIT

go build -C shipping -o "$data/shipping"
for service in api payments shipping mailer; do createdb "$service"; done
server=127.0.0.1:$PGPORT
postgres=postgres://$PGUSER:$PGPASSWORD@$server

"$root/bin/oncemq" serve --dev --data "$data/node" --definitions definitions.yaml &
python bank/bank.py &
DATABASE_URL=$postgres/api node api/main.js &
DATABASE_URL=$postgres/payments python payments/payments.py &
DATABASE_URL=$postgres/shipping "$data/shipping" &
SPRING_DATASOURCE_URL="jdbc:postgresql://$server/mailer?user=$PGUSER&password=$PGPASSWORD" \
	java -cp 'mailer/target/classes:mailer/target/lib/*' shop.Mailer &
echo "The shop takes orders at http://127.0.0.1:$HTTP_PORT/orders/ID. Its databases are $postgres/SERVICE."
wait -n

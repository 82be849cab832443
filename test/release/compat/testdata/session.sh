#!/usr/bin/env bash
# An operator's session, run once with each version's binary in an empty directory. It records what a
# script can observe under out/, and session_test.go compares the records.
#
# oncemq and client are on the PATH. Node N listens on $NET.N, a loopback address of this run alone.
# $VERSION is the commit of the last release, or "today".
set -euo pipefail
trap 'jobs -p | xargs -r kill -9 2>/dev/null || true' EXIT
mkdir out
step=1000 connection=none leader=none

# record STATUS ARGS... runs oncemq, which must exit with STATUS, and keeps its arguments and output.
# A different status is reported and the session goes on, so that one run shows all differences.
# For a command or flag that the last release lacks, write "newer=1 record ..." or "newer=1 json ...".
record() {
  local want=$1 got=0 words
  shift
  step=$((step + 1))
  oncemq "$@" >"out/$step.stdout" 2>stderr || got=$?
  if [ -n "${newer:-}" ] && [ "$VERSION" != today ] && [ "$got" = 2 ]; then return; fi
  words=${*//$NET/NET} # the address, the leader and the connection id differ between runs
  words=${words/transfer mq$leader/transfer LEADER}
  echo "${words//$connection/ID}" >"out/$step.command"
  [ "$got" = "$want" ] || echo "oncemq $*: exit status $got, want $want: $(cat stderr)" >>out/failures
}
json() { record 0 "$@" -o json; }
admin_get() { curl -fsS --noproxy '*' -H "Authorization: Bearer $(cat "n$1/admin.token")" "http://$NET.$1:13061$2"; }

for n in 1 2 3; do
  printf '%s\n' "name: mq$n" "data: n$n" "listen: $NET.$n:13072" "peer-listen: $NET.$n:13073" \
    "admin: $NET.$n:13061" >"$n.yaml"
done
export ONCEMQ_CONFIG=1.yaml XDG_CONFIG_HOME=$PWD/config
echo s3cret >password

# Without a node.
record 0 version
record 2 no-such-command
record 2 queue ls --no-such-flag
record 2 queue info
record 2 queue ls -o no-such-format
record 2 serve --memory lots
record 1 queue ls
record 3 check cluster
record 2 fsck no-such-directory
json config check
json config show --effective --origin
json cluster init
oncemq serve >1.log 2>&1 &
json check ready --wait 10m

# Settings and access.
echo 'log-level: debug' >>1.yaml
json config diff
json config reload
json config running
json role set orders 'orders.#=send,consume,create' 'DLQ.orders.#=browse,view'
json role ls
json user add shop --password-file password --role orders
json user passwd shop --password-file password
json user roles shop orders monitor
json grant set shop 'prices.#=consume' 'spare=send'
json grant ls shop
json grant test shop orders.eu send
json grant rm shop spare
record 2 grant test shop spare send -o json
json limit set shop connections=10 message-bytes=1MiB
json limit ls
json user ls
json user info shop
json role info orders
json quota ls
json limit rm shop
json token add admin laptop --expires 720h
json token ls admin
json token rm admin laptop
json context add here --admin "$NET.1:13061" --admin-token-file n1/admin.token
json context select here
json context ls
json context show here
json context rm here

# Addresses and messages.
json policy set 'orders.#' max-messages=1000 when-full=hold
json policy ls
json policy info 'orders.#'
json policy test orders.eu
json queue create orders
json queue update orders max-failures=3
json queue retry orders
json topic create prices
json topic retry prices
json topic update prices default-ttl=3600000 --yes
record 1 queue info no-such-queue
json msg send orders pears --id order-17 -p region=EU --ttl 1h
json msg send orders figs --duplicate-id order-18 -p region=US
json msg browse orders
json msg get orders 1
json msg count orders --by region
record 0 msg export orders orders.jsonl
record 0 msg import orders.old orders.jsonl --url "amqp://$NET.1:13072" --user shop --password-file password
json msg copy orders orders.old --limit 1
json msg move orders.old orders --selector "region = 'US'"
json msg rm orders.old --selector "region = 'EU'" --dry-run
json msg copy orders orders.old --position 1 --dry-run
json msg recv orders.old
record 1 msg replay orders.old --since 1h
json msg replays orders.old
json queue dedup show orders --id order-18
json queue dedup clear orders --dry-run
json queue dedup clear orders

# With a connected client, a dead letter, a subscription, and open and prepared transactions.
mkfifo populated
client populate "amqp://$NET.1:13072" >populated &
client=$!
read -r <populated
json dlq ls
json dlq explain DLQ.orders
json dlq browse DLQ.orders
json trace order-17
json tx ls
json tx open
json tx show sale-1
json queue ls
json queue info orders
for verb in pause why resume; do json queue $verb orders; done
json topic ls
for verb in info pause why resume; do json topic $verb prices; done
json topic purge prices --yes
json sub ls
json sub create prices audit --user shop
json bridge add copy --from prices --to orders --selector never
for verb in pause info why resume rm; do json bridge $verb copy; done
json bridge ls
json bridge ends
json route add copy --from prices --to orders --copy --selector never
json route ls
for verb in set info rm; do json route $verb copy; done
json schedule add yearly --to orders --cron @yearly
json schedule ls
for verb in set info pause resume run rewind rm; do json schedule $verb yearly; done
for verb in info pause resume; do json sub $verb prices till; done
json sub purge prices till --yes
for noun in consumer session link conn; do json $noun ls; done
json link ls --local
connection=$(oncemq conn ls --where client=till-1 -o name)
json conn info "$connection"
json top --once
json tx commit sale-1
json tx rollback sale-2 --yes
json tx forget sale-2
json leftover ls
json leftover rm shop
json events '^audit.heuristic'
json report report.zip
json check node
record 0 check queue orders
record 2 check queue orders --max-depth 0
json check queue orders --max-depth 1000
record 2 check queue orders --max-depth 0 -o json
json check cert --days 7
json check disk --min-free 1
json check probe
oncemq check queue orders --format prometheus >out/check.metrics
json def export
oncemq def export >definitions.yaml
json def lint definitions.yaml
echo '<addresses><address name="invoices"><anycast/></address></addresses>' >broker.xml
json migrate artemis broker.xml
echo '<broker><destinations><queue physicalName="parcels"/></destinations></broker>' >activemq.xml
json migrate activemq activemq.xml
echo imq.autocreate.topic=false >config.properties
json migrate openmq config.properties
json backup create friday.backup
json backup verify friday.backup
json backup restore friday.backup --data restored
record 2 check production -o json

json conn close "$connection"
kill $client

# With three nodes. Only the leader has all metrics about peers, so every node is asked.
json cluster token
for n in 2 3; do
  oncemq cluster token >join.token
  json cluster join -c $n.yaml --token-file join.token
  oncemq serve -c $n.yaml >$n.log 2>&1 &
  record 0 check ready -c $n.yaml --wait 10m
done
json check cluster --wait 10m
json cluster status
json status
for n in 1 2 3; do admin_get $n /metrics >out/node$n.metrics; done
admin_get 1 /api/v1/openapi.json >out/openapi.json
json cluster await-quorum
json cluster finalize
json cluster set-time
json cluster rebalance
json cluster remove mq3 --dry-run
# A real change of leader can time out on a busy machine, so these ask for none.
# "cluster step-down" prints through the same code as "cluster transfer".
leader=$(oncemq cluster status -o yaml | sed -n 's/^leader: //p')
ln -s "$((leader % 3 + 1)).yaml" follower.yaml
json cluster drain -c follower.yaml --over 1ms
json cluster undrain -c follower.yaml
json cluster transfer "mq$leader"
json cluster switchover main
record 1 cluster promote --dry-run
json cluster remove mq2 mq3

# Removal.
json dlq retry DLQ.orders --reason rejected
json dlq purge DLQ.orders --yes
json sub rm prices till --yes
json queue purge orders --dry-run
json queue purge orders --yes
json queue rm orders.old --yes
json topic rm prices --yes
json policy rm 'orders.#'
json user rm shop --dry-run
oncemq tx forget sale-1 >/dev/null # or the file below could not create the user again
json user rm shop
json role rm orders
record 2 def diff definitions.yaml --exit-code -o json
json def apply definitions.yaml

# A node that is stopped by a signal exits with status 0.
kill %1
wait %1 || echo "oncemq serve: exit status $? after SIGTERM, want 0" >>out/failures
json fsck n1
record 0 fsck n1
echo garbage >restored/STAMP
record 1 fsck restored
json recover clear-alarm --data n1
record 2 recover --force-new-cluster --data n1
record 0 recover --force-new-cluster --data n1 --yes

# The demo and the benchmarks start nodes of their own.
unset ONCEMQ_CONFIG
record 0 demo --duration 1s --rate 20 --no-kill --json
record 0 bench tx --cluster --duration 200ms --connections 1 --sessions 1 --json

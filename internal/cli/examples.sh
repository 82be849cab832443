# The examples of --help and of the manual pages: each line that isn't indented is shown by its command.
# test/operations/guides runs all of it, in this order; the indented lines prepare and check. "says" and "actor" are that test's.
oncemq version
oncemq man man1
oncemq completion bash > oncemq.bash
oncemq completion zsh > _oncemq
oncemq completion fish > oncemq.fish
oncemq completion powershell > oncemq.ps1
oncemq config schema > oncemq.schema.json
oncemq config secrets secrets --hosts mq1.example.org,mq2.example.org,mq3.example.org
	echo 'log-level: info' > oncemq.yaml; echo 's3cret' > password.txt
oncemq config check -c oncemq.yaml
oncemq config show -c oncemq.yaml --set memory=1GiB --effective --origin
oncemq cluster init --data oncemq-data
oncemq serve -c oncemq.yaml &
oncemq check ready --wait 1m
	printf 'log-level: warn,audit=info\nmemory: 1GiB\n' > oncemq.yaml
oncemq config diff -c oncemq.yaml
oncemq config reload
oncemq config running
	says 'log-level +warn,audit=info +oncemq.yaml:1' oncemq config running
	says 'needs a restart: memory' oncemq config reload

oncemq role set orders 'orders.#=send,consume,create' 'DLQ.orders.#=browse,view'
oncemq role ls
oncemq role info orders
oncemq user add shop --password-file password.txt --role orders
oncemq user add app.example.org --no-password --role monitor
oncemq user passwd shop --password-file - < password.txt
oncemq user passwd shop --retain-current --password-file password.txt
oncemq user passwd shop --discard-old
oncemq user roles shop orders monitor
oncemq user ls
oncemq user info shop
oncemq user test shop --password-file password.txt
oncemq grant set shop 'prices.#=consume' 'temp-queue=send'
oncemq grant ls shop
oncemq grant test shop orders.eu send
oncemq grant rm shop temp-queue
	says 'denied.*exit 2' oncemq grant test shop temp-queue send
oncemq limit set shop connections=10 message-bytes=1MiB
oncemq limit ls
oncemq limit rm shop
oncemq token add admin laptop --expires 720h > laptop.token
oncemq token ls admin
oncemq context add here --admin 127.0.0.1:8161 --admin-token-file laptop.token
oncemq context select here
oncemq context ls
oncemq context show here
oncemq token rm admin laptop
	says 'no valid token.*exit 1' oncemq queue ls
	says 'UNKNOWN.*exit 3' oncemq check cluster
oncemq context rm here

oncemq policy set 'orders.#' max-messages=100000 when-full=hold
oncemq policy update 'orders.#' max-messages=200000
	says 'max-messages.*200000.*when-full.*hold' oncemq policy test orders.eu
oncemq policy ls
oncemq policy info 'orders.#'
oncemq policy test orders.eu
oncemq queue create orders
oncemq queue create charges groups=serial retry-for=1h
	says '66 attempts in 1h' oncemq policy test charges
oncemq queue retry charges
oncemq queue update orders max-failures=3
oncemq topic create prices
oncemq topic update prices default-ttl=3600000
oncemq msg send orders 'two pears' --id order-17 -p region=EU -p amount=2
echo '{"fruit": "fig"}' | oncemq msg send orders --duplicate-id order-18 -p region=US
oncemq msg browse orders --selector "region = 'EU'"
oncemq msg browse orders --text pears
oncemq msg get orders 1
oncemq msg count orders --by region
oncemq msg export orders orders.jsonl
oncemq msg import orders.old orders.jsonl --user shop --password-file password.txt
oncemq msg copy orders orders.old --limit 1
oncemq msg move orders.old orders --selector "region = 'US'"
oncemq msg rm orders.old --selector 'amount < 5' --dry-run
oncemq msg rm orders.old --position 1 --dry-run
oncemq msg recv orders.old
oncemq policy set orders.old history=7d
oncemq msg replay orders.old --since 1h --selector "region = 'EU'" --partial --dry-run
oncemq msg replay orders.old --since '2026-03-01 09:00 UTC' --partial --to orders --new-work --name fix-1
oncemq msg replays orders.old
	says 'orders +3 .*orders.old +1 ' oncemq queue ls
oncemq queue dedup show orders --id order-18
oncemq queue dedup clear orders
	actor # rejects an order, prepares sale-1 and sale-2, leaves the subscription till, and stays connected
oncemq dlq ls
oncemq dlq explain DLQ.orders
oncemq dlq browse DLQ.orders
oncemq trace --text pears --since 1h
	says 'order-17 in DLQ.orders .found by its body.*two pears' oncemq trace --text PEARS
oncemq trace order-17
	says 'left orders .rejected.*sold out.*waits in DLQ.orders' oncemq trace order-17
oncemq dlq retry DLQ.orders --reason rejected
	says 'waits in orders ' oncemq trace order-17
oncemq dlq purge DLQ.orders --yes
oncemq tx ls
oncemq tx open --sort -age_s
oncemq tx show sale-1
oncemq tx commit sale-1
oncemq tx rollback sale-2 --yes
oncemq tx forget sale-2
oncemq leftover ls --sort -bytes
oncemq leftover rm anna --idle 1h
oncemq queue ls
oncemq queue ls '^orders' --where 'depth>0' --sort -depth --limit 10 -o wide
oncemq queue info orders
oncemq queue histories
oncemq queue pause orders
oncemq queue why orders
	says 'it is paused.*max-failures +3 +orders' oncemq queue why orders
oncemq queue resume orders
oncemq topic ls
oncemq topic info prices -o yaml
oncemq topic retry prices
oncemq topic pause prices
oncemq topic resume prices
oncemq topic why prices
oncemq topic purge prices --yes
	oncemq queue create outbox; oncemq queue create archive
oncemq route add audit --from outbox --to archive --copy --selector "total > 1000"
oncemq route set audit --selector "total > 500"
oncemq route ls
oncemq route info audit
oncemq route rm audit
oncemq schedule add nightly --to archive --cron "30 2 * * *" --zone Europe/Berlin
oncemq schedule set nightly --body '{"report": "sales"}' -p region=EU
oncemq schedule ls
oncemq schedule info nightly
oncemq schedule pause nightly
oncemq schedule resume nightly
oncemq schedule run nightly
oncemq schedule rewind nightly
oncemq schedule rm nightly
oncemq bridge add keep --from outbox --to archive --selector "region = 'EU'"
oncemq bridge add to-eu --from outbox --to amqps://localhost:15671/orders --user link --secret eu-link
oncemq bridge set to-eu --to amqps://localhost:15671,localhost:25671/orders
oncemq bridge ls
oncemq bridge info to-eu
oncemq bridge why to-eu
oncemq bridge pause keep
oncemq bridge resume keep
oncemq bridge reset keep --dry-run
oncemq bridge rm keep
oncemq bridge rm to-eu --force
	oncemq check node --wait 1m # the missing secret has raised an alarm
oncemq bridge ends
	set +e # no other cluster has a bridge to this one
oncemq bridge release from-us@3f9a1c07b2e4 --dry-run
	set -e; says 'no bridge end from-us.*exit 1' oncemq bridge release from-us@3f9a1c07b2e4 --dry-run
oncemq sub create prices audit --user shop --selector "region = 'EU'"
oncemq sub transfer prices audit app.example.org
	oncemq sub transfer prices audit shop
oncemq sub ls
oncemq sub info prices till
oncemq sub pause prices till
oncemq sub purge prices till --yes
oncemq sub resume prices till
oncemq sub rm prices till
oncemq consumer ls --sort -unsettled_s
oncemq session ls
oncemq link ls --where blocked=true
oncemq conn ls --where user=shop
oncemq conn info $(oncemq conn ls --where client=till-1 -o name)
oncemq conn close $(oncemq conn ls --where client=till-1 -o name)
oncemq top --once
oncemq events '^audit.heuristic'
oncemq report report.zip
oncemq report - > piped.zip
	says '^PK' head -c 2 piped.zip
oncemq check node
oncemq check queue orders --max-depth 1000 --max-age 10m --format nagios
	says 'CRITICAL.* \| consumers=. depth=4.*exit 2' oncemq check queue orders --max-depth 0 --format nagios
oncemq check cert --days 7
oncemq check disk --min-free 1 --format prometheus
oncemq check probe

oncemq def export > definitions.yaml
oncemq def lint definitions.yaml
	echo '<addresses><address name="invoices"><anycast/></address></addresses>' > broker.xml
oncemq migrate artemis broker.xml > migrated.yaml
	says 'queue invoices' oncemq def diff migrated.yaml
	echo '<broker><destinations><queue physicalName="parcels"/></destinations></broker>' > activemq.xml
oncemq migrate activemq activemq.xml --queue '>' --topic 'prices.>' > migrated.yaml
	says 'queue ActiveMQ.DLQ' oncemq def diff migrated.yaml
	echo imq.autocreate.topic=true > config.properties
oncemq migrate openmq config.properties > migrated.yaml
	says 'queue mq.sys.dmq' oncemq def diff migrated.yaml
oncemq queue purge orders --dry-run
	says 'purged: 4 messages' oncemq queue purge orders --yes
	says 'is a queue, not a topic.*exit 1' oncemq topic rm orders.old
oncemq queue rm orders.old --yes
oncemq topic rm prices --yes
oncemq policy rm 'orders.#'
	oncemq tx forget sale-1 # or the file below could not create the user again
oncemq user rm shop
oncemq role rm orders
	oncemq queue create stray; head -c 500000 /dev/zero | oncemq msg send stray; oncemq queue update orders exclusive=true redelivery-multiplier=1.5
oncemq def diff definitions.yaml --prune
	says 'stray isn.t in the file.*nothing was changed' oncemq def apply definitions.yaml --prune
oncemq def apply definitions.yaml
oncemq def apply definitions.yaml --prune --force --yes
	oncemq def export | diff - definitions.yaml
	oncemq def diff definitions.yaml --prune --exit-code

oncemq cluster token --expires 1h > join.token
oncemq cluster join --token-file join.token --data n2 --name mq2 --peer-listen 127.0.0.2:5673
oncemq serve --data n2 --listen 127.0.0.2:5672 --peer-listen 127.0.0.2:5673 --admin 127.0.0.2:8161 &
	oncemq serve --data n3 --name mq3 --join-token-file mq3.token --listen 127.0.0.3:5672 --peer-listen 127.0.0.3:5673 --admin 127.0.0.3:8161 &
	oncemq cluster token > mq3.token; oncemq check ready --admin 127.0.0.3:8161 --wait 1m
oncemq check cluster --wait 1m
oncemq cluster status
oncemq status
oncemq cluster await-quorum
oncemq cluster transfer mq2
oncemq cluster step-down
oncemq cluster prepare-stop --over 1s
oncemq cluster drain --over 1s
oncemq cluster undrain
oncemq cluster rebalance
oncemq cluster finalize
oncemq cluster set-time
oncemq cluster remove mq2 mq3 --dry-run
oncemq cluster token --site dr > dr1.token
	printf 'data: dr1\nlisten: 127.0.0.4:5672\npeer-listen: 127.0.0.4:5673\nadmin: 127.0.0.4:8161\n' > dr1.yaml
	oncemq serve -c dr1.yaml --join-token-file dr1.token &
oncemq check standby --wait 1m
oncemq cluster switchover main
oncemq backup create friday.backup
oncemq backup verify friday.backup
oncemq backup prune . --keep 7
oncemq check production --max-backup-age 2h || test $? = 2 # a trial cluster has findings
oncemq backup restore friday.backup --data restored
	next=$(($(oncemq backup verify friday.backup -o yaml | sed -n 's/^entry: //p') + 1000)); kill $(jobs -p); wait
	oncemq serve -c dr1.yaml & oncemq check node -c dr1.yaml --wait 1m
oncemq cluster promote -c dr1.yaml --dry-run
	kill $(jobs -p); wait
oncemq fsck oncemq-data
oncemq msg export --all rescued --data oncemq-data
oncemq recover clear-alarm --data n2
oncemq recover skip --data n2 --index $next --term 9
oncemq recover --force-new-cluster --data oncemq-data --yes
	openssl req -x509 -newkey ed25519 -nodes -subj /CN=own -keyout ca.key -out ca.pem 2>/dev/null
oncemq cluster init --data own --own-ca ca.pem
	openssl x509 -req -in own/pki/node.csr -CA ca.pem -CAkey ca.key -copy_extensions copy -extfile <(echo extendedKeyUsage=serverAuth,clientAuth) -out node.pem
oncemq cluster certify --data own --cert node.pem

oncemq serve --dev --data scratch &
	oncemq check ready --wait 1m
oncemq bench raw --duration 1s
oncemq bench send --duration 1s --size 100 --report small.html
oncemq bench send --duration 1s --queues 10 --rate 500 --json > paced.json
oncemq bench compare small.html paced.json --report both.html
oncemq bench e2e --duration 1s --queue trip
oncemq bench recv --duration 1s
oncemq bench tx --duration 1s --sessions 4 --batch 10
oncemq bench transfer --duration 1s --json
oncemq bench fanout --duration 1s --queue news --subscribers 10
	kill $(jobs -p); wait
oncemq bench backlog --messages 10000 --parts backup --settle 1s || test $? = 2 # so few miss the targets
oncemq bench all --short
oncemq demo --duration 5s

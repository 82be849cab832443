#!/usr/bin/env bash
# Has a real Open MQ write the files of this directory: record.sh MQ_HOME PORT.
# test/operations/bridge/install.sh installs one. It listens on 127.0.0.1, at PORT and the two ports after it.
# The comments of the distribution's templates are left out.
set -euo pipefail
[ $# = 2 ] || { sed -n 2,3p "$0" >&2; exit 2; }
bin=$(cd "$1/bin" && pwd) port=$2
cd "$(dirname "$0")"
java=$(dirname "$(dirname "$(readlink -f "$(command -v java)")")")
work=$(mktemp -d)
instance=$work/instances/imqbroker
echo imq.imqcmd.password=admin >"$work/password"
imqcmd() { "$bin/imqcmd" -javahome "$java" "$@" -b "127.0.0.1:$port" -u admin -passfile "$work/password"; }
imqusermgr() { "$bin/imqusermgr" -javahome "$java" -varhome "$work" "$@" -f; }

"$bin/imqbrokerd" -javahome "$java" -varhome "$work" -port "$port" -Dimq.hostname=127.0.0.1 -Dimq.jmx.enabled=false \
  -Dimq.jms.tcp.port=$((port + 1)) -Dimq.admin.tcp.port=$((port + 2)) >"$work/log" 2>&1 &
broker=$!
trap 'imqcmd shutdown bkr -f; wait; rm -rf "$work"' EXIT
until grep -q 'ready\.' "$work/log"; do kill -0 "$broker" && sleep 1 || exit 1; done

imqcmd create dst -t q -n orders -o maxNumMsgs=5000 -o limitBehavior=FLOW_CONTROL -o maxTotalMsgBytes=64m \
  -o maxBytesPerMsg=100k -o maxNumActiveConsumers=1 -o maxNumBackupConsumers=3
imqcmd create dst -t q -n audit.trail -o maxNumMsgs=1000 -o limitBehavior=REMOVE_OLDEST
imqcmd create dst -t q -n salaries -o useDMQ=false
imqcmd create dst -t t -n prices.eu -o maxNumMsgs=100 -o limitBehavior=REMOVE_LOW_PRIORITY -o useDMQ=false
imqcmd update bkr -f -o imq.system.max_count=200000 -o imq.message.max_size=10m \
  -o imq.autocreate.destination.useDMQ=true -o imq.autocreate.queue.maxNumActiveConsumers=-1
for destination in q:orders q:audit.trail q:salaries t:prices.eu q:mq.sys.dmq; do
  imqcmd query dst -t "${destination%:*}" -n "${destination#*:}"
done >destinations.txt
for user in web payroll former; do imqusermgr add -u "$user" -p hush -g user; done
imqusermgr update -u former -a false

cp "$instance/etc/passwd" .
grep -E '^[a-z]' "$instance/props/config.properties" >config.properties
grep -E '^[a-z]' "$instance/etc/accesscontrol.properties" - -h >accesscontrol.properties <<'END'
queue.salaries.consume.deny.user=*
queue.salaries.consume.allow.user=payroll
queue.salaries.browse.deny.group=anonymous,user
topic.prices.*.produce.deny.group=anonymous
END

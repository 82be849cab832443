# shellcheck shell=bash disable=SC2154,SC2086
# Continues the three-node tutorial, whose $key is a list of flags. It plants one mistake after another while clients
# work. Either a check finds the mistake, or each node is killed and started in turn. The results go to "findings".

# A busy machine has slow syncs.
production() { oncemq check production --max-sync 1m "$@"; }
green() { production --wait 2m; oncemq check cluster --wait 2m; }
stop() { kill -9 "${pid[$1]}"; wait "${pid[$1]}" || true; }
restart() { stop "$1"; start "$1"; }
setting() { sed -i "/^$1:/d" mq3.yaml; echo "$1: $2" >> mq3.yaml; }
drain() { for n in "$@"; do oncemq cluster drain -c "mq$n.yaml" --over 0s; done; }
undrain() { for n in "$@"; do oncemq cluster undrain -c "mq$n.yaml"; done; }
reload() { oncemq config reload -c mq3.yaml; }
# This asks mq3 without its settings file, which may be broken.
on3() { oncemq "$@" --admin 127.0.0.3:8161 --admin-token-file admin.token; }
repair() { tar -xmf good.tar; }

# issue NAME DAYS CA [FLAG...] writes a certificate and its key.
issue() { openssl req -x509 $key -subj "/CN=$1" -days "$2" -CA "$3.pem" -CAkey "$3.key" -keyout "$1.key" -out "$1.pem" "${@:4}"; }
leaf() { issue mq3 "$1" "$2" -addext basicConstraints=CA:FALSE -addext "subjectAltName=IP:${3:-127.0.0.3}"; }

# found MISTAKE PART PATTERN [CHECK...] demands that a part of "check production" fails, and the other checks too.
found() {
  eventually says "CRITICAL $2: [[:print:]]*$3.*exit 2" production
  for check in "${@:4}"; do eventually says 'CRITICAL.*exit 2' on3 check "$check"; done
  echo "$1: production ($2) ${*:4}" >> findings
}

# fatal MISTAKE PATTERN [CHECK...] also demands that a real start fails for the same reason.
fatal() {
  found "$1" restart "mq3.*$2" "${@:3}"
  stop 3
  says "$2.*exit [12]$" timeout 2m oncemq serve -c mq3.yaml
  repair; start 3; green
}

# untried MISTAKE SETTING demands that the check does not vouch for a restart, and names the setting.
untried() {
  eventually says "UNKNOWN restart: mq3[[:print:]]*$2" production
  echo "$1: production (restart is unknown)" >> findings
}

# harmless MISTAKE demands green checks, and that a new client is served while each node is down.
harmless() {
  for n in 1 2 3; do
    green
    stop $n
    "$TEST_BINARY" visit
    start $n
  done
  green
  echo "$1: green, and each node was killed and started" >> findings
}

issue brief 3 ca
cp cluster.secret secret
echo pears > first.password
setting cluster-secret-file secret
setting admin-password-file first.password
restart 3
tar -cf good.tar mq3.yaml mq3.pem mq3.key mq3/pki secret first.password
oncemq queue create visits
oncemq grant set shop visits=send,consume
mkfifo loaded
"$TEST_BINARY" load > loaded &
load=$!
read -r < loaded

found 'no backup' backup 'no good backup'
oncemq backup create
green

cp mq2.pem mq3.pem; fatal 'a new certificate with the old key' 'does not match' node
rm mq3.key; fatal 'no key' 'no such file' node
cp mq2/pki/node.key mq3/pki; fatal 'a wrong key between nodes' 'does not match'
setting memroy 1GiB; fatal 'a misspelt setting' memroy
setting memory lots; fatal 'a wrong value' lots
setting tls-client-ca lost.pem; fatal 'no file of CAs' lost.pem
setting audit-log lost/audit.log; fatal 'no directory for the audit log' 'no such file'
setting listen-tls 127.0.0.3:5673; fatal 'two listeners on one port' 'same address'
setting node 1; fatal "another node's ID" '(node |/)1' # the other IDs depend on the order of joining
echo short > secret; fatal 'a broken cluster secret' cluster-secret-file
setting data mq4; found 'another data directory' restart 'data now names'; repair

# With these files the node would start, but peers or clients would refuse it.
openssl rand -hex 32 > new.secret
setting cluster-secret-file new.secret; found 'another cluster secret in a new file' restart 'another cluster secret'; repair
cp new.secret secret; found 'another cluster secret in the same file' voters 'another cluster secret' cluster
eventually says 'UNKNOWN restart' production
restart 3 # it serves, but could not join again after losing its volume
cp new.secret cluster.secret; eventually says 'OK restart.*exit 0' production # the rotation is complete
repair; cp secret cluster.secret
setting tls-cert mq2.pem; setting tls-key mq2.key
found 'a new file with a certificate for another name' restart 'does not name'; repair
openssl req -new -key mq3.key -subj /CN=mq3 | openssl x509 -req -CA ca.pem -CAkey ca.key -days 0 -out expired.pem
setting tls-cert expired.pem; found 'a new file with an expired certificate' restart 'expired at'; repair
setting peer-listen 127.0.0.3:5674; found 'a port that the members do not list' restart 'left that port'; repair
setting tls-client-ca ca.pem; setting tls-require-client-cert listen-tls
untried 'a demand for client certificates' tls-require-client-cert; repair
cp mq3.pem renewed.pem; setting tls-cert renewed.pem; green
reload; eventually says 'OK restart.*exit 0' production
repair; reload

leaf 3 ca; found 'an expiring certificate' certificates 'for clients' cert; repair; green
leaf 365 brief; cat brief.pem >> mq3.pem
found 'an expiring intermediate CA' certificates 'for clients' cert; repair; green
leaf 365 ca 127.0.0.9; found 'a certificate for another name' certificates 'does not name'; repair
setting tls-client-ca brief.pem
setting ldap-url ldaps://127.0.0.3; setting ldap-base dc=example; setting ldap-ca brief.pem
setting oidc-issuer https://127.0.0.3; setting oidc-audience mq; setting oidc-ca brief.pem
setting ldap-roles '"*=client"'; setting oidc-roles '"*=client"'
reload
for use in tls-client-ca ldap-ca oidc-ca; do found "an expiring $use" certificates "CN=brief for $use"; done
repair; cat ca.pem brief.pem > bundle.pem
setting ldap-url ldaps://127.0.0.3; setting ldap-base dc=example; setting ldap-ca bundle.pem
setting ldap-roles '"*=client"'; reload; production --skip alarms --wait 2m # a server may need only the other CA
eventually says 'still needs the CA CN=brief for ldap-ca' production
cp brief.pem bundle.pem; untried 'a changed file that only a reload reads' ldap-ca
repair; reload; green

setting memory 90%; setting listen 0.0.0.0:5672; setting insecure-plaintext true
stop 3; found 'a node is down' voters 'mq3 is down'
start 3
found 'too much memory' memory mq3
found 'no advertised address' addresses mq3
found 'no TLS' security mq3
repair; stop 3

mkdir ram; mount -t tmpfs none ram; cp -a mq3 ram
setting data ram/mq3; start 3
found 'data on tmpfs' disks tmpfs
stop 3; rm -r mq3; mv ram/mq3 .; umount ram
repair; start 3; green

drain 2 3; found 'two drained nodes' voters 'only node 1' cluster
says 'warning: the other voters are drained.*exit 0' oncemq cluster await-quorum -c mq1.yaml
undrain 2; harmless 'one drained node'
rm first.password; setting log-level warn
cat brief.pem >> mq3.pem; cat brief.pem >> mq3/pki/ca.crt
harmless 'no first password, a setting that was not reloaded, and an unused CA that expires'
sed -i s/127.0.0.3:5673/127.0.0.3:5674/ mq[123].yaml; harmless 'another port between nodes'

kill $load
wait $load
drain 1 2 3; found 'three drained nodes' voters 'no node takes' cluster
oncemq bridge add far --from visits --to amqps://127.0.0.3:5999/visits --remote-ca brief.pem
found "an expiring CA of a bridge" certificates 'for bridge far'

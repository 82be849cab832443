#!/bin/bash
# Checks what the chart renders, without a Kubernetes. Its argument is an oncemq binary.
set -euo pipefail
oncemq=$1

render() { helm template mq packaging/helm "$@"; }
# has takes a text that must be rendered, and Helm's flags.
has() { render "${@:2}" | grep -F -- "$1" >/dev/null || { echo "not rendered: $*" >&2; exit 1; }; }
# lacks takes a regular expression that no rendered line may match, and Helm's flags.
lacks() {
  local text
  text=$(render "${@:2}")
  if grep -E -- "$1" <<<"$text"; then echo "rendered: $*" >&2; exit 1; fi
}
# refuses takes a text that the error must contain, and Helm's flags.
refuses() {
  local message
  if message=$(render "${@:2}" 2>&1) || [[ $message != *"$1"* ]]; then echo "not refused: $*" >&2; exit 1; fi
}

helm lint --strict --quiet packaging/helm
# Each variable of the broker's pods must be a setting.
render --show-only templates/nodes.yaml --set tls.clientCA=x | grep -oP 'ONCEMQ_\K[A-Z_]+' | sort -u | tr 'A-Z_' 'a-z-' |
  sed 's/.*/--set &=x/' | xargs "$oncemq" config show >/dev/null

has 'image: "example.org/mq:1"' --set image=example.org/mq:1,bootstrap=true,found=true,spread=false
has 'mountPath: /tmp'
has 'storageClassName: fast' --set storage.className=fast
has 'secret: {name: "own"}' --set tlsSecret=own
has 'mq-4.mq-nodes.default.svc' --set replicas=5
has '--set=retain-log=10000000000' --set-json settings.retain-log=10000000000
has '--set=protocols=amqp,core' --set 'settings.protocols={amqp,core}'
has 'ONCEMQ_MEMORY, value: "1207959552"' --set resources.limits.memory=1.5Gi
has 'ONCEMQ_MEMORY, value: "375000000"' --set resources.limits=null,resources.requests.memory=500M
has 'whenUnsatisfiable: DoNotSchedule' --set zoneSpread=required
has 'imagePullSecrets: [{"name":"registry"}]' --set 'imagePullSecrets[0].name=registry'
has '"mq.default.svc"' --set tls.issuerRef.name=internal
has 'runAsUser: 1000680000' --set-json uid=1000680000
has '--members=mq-0.a,mq-1.a,mq-2.a,far.b@dr' --set 'members={mq-0.a,mq-1.a,mq-2.a,far.b@dr}'
has '--drain-time=120s' --set drainSeconds=120
has '--over, 5s, --grace, 120s]' --set drainSeconds=120
has 'terminationGracePeriodSeconds: 180' --set drainSeconds=120,terminationGracePeriodSeconds=60
has ', --yes]' --set definitions=x,definitionsMayDrop=true
lacks '--yes|drain-time' --set definitions=x
has '--avoid-leading-nodes=mq-1,mq-2' --set 'avoidLeading={mq-1,mq-2}'
refuses 'there is no pod mq-3' --set 'avoidLeading={mq-3}'

everything=(--set 'definitions=x,backup.schedule=@daily,backup.claim=backups,serviceMonitor.enabled=true')
diff <(render "${everything[@]}") <(render "${everything[@]}")
has '--recipient=age1b' "${everything[@]}" --set 'backup.recipients={age1a,age1b}'
has 'mountPath: /tmp' "${everything[@]}" --set 'backup.recipients={age1a}'
has 'jobLabel: app.kubernetes.io/name' "${everything[@]}"
has jobLabel "${everything[@]}" --set serviceMonitor.jobFromService=false
refuses jobFromService --set serviceMonitor.jobFromService=true
has 'ONCEMQ_BRIDGE_SECRETS' --set bridgeSecret=links
has 'ONCEMQ_CLEARTEXT_NETWORKS, value: "127.0.0.6,10.0.0.0/8"' --set 'cleartextNetworks={127.0.0.6,10.0.0.0/8}'
lacks ': ?5672|emptyDir:' "${everything[@]}"
lacks '^kind: Secret' "${everything[@]}"
lacks 'runAsUser|fsGroup:' "${everything[@]}" --set uid=auto
lacks '^kind: (Job|Role)' --set clusterSecret=a,adminSecret=b,tlsSecret=c

has 'activeDeadlineSeconds: 72000' "${everything[@]}" --set backup.deadlineSeconds=null
has 'activeDeadlineSeconds: 1000000' "${everything[@]}" --set-json backup.deadlineSeconds=1000000

# The manual's values for production must let Prometheus reach the admin port.
production=$(sed -n '/^zoneSpread:/,/^`/p' docs/operations/production.md | head -n -1 | render --values -)
grep -A1 -F 'ports: [{port: admin}]' <<<"$production" | grep -F '"kubernetes.io/metadata.name":"monitoring"' >/dev/null ||
  { echo "the values of production.md keep Prometheus out" >&2; exit 1; }

refuses uid --set uid=0
refuses drainSeconds --set settings.drain-time=1m
refuses mq-2 --set 'members={mq-0.a,mq-1.a,mq-20.a}'
refuses clusterSecret --set 'members={far.b,mq-0.a@dr,mq-1.a@dr,mq-2.a@dr}'
refuses networkPolicy.peers --set 'members={mq-0.a,mq-1.a,mq-2.a,far.b@dr},networkPolicy.enabled=true'
refuses replicas --set replicas=4
refuses replica --set replica=5
refuses 20GB --set storage.size=20GB
refuses recipients --set 'backup.recipients={AGE-SECRET-KEY-1}'
refuses shedule --set backup.shedule=@daily
refuses backup.claim --set backup.schedule=@daily
refuses tls.issuerRef --set tlsSecret=own,tls.issuerRef.name=internal
refuses tls.clientCA --set settings.tls-client-ca=/tls/ca.crt,serviceMonitor.enabled=true
refuses probes --set 'settings.tls-require-client-cert={listen-tls,admin-tls}'
echo "the chart is linted, and renders"

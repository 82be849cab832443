#!/bin/bash
# Manages the namespaces in which the test's Kubernetes runs. Run it as root.
#
#   sandbox.sh start | running | stop | run COMMAND...
#
# The sandbox has no route out. Its root is an unprivileged user of the machine, so the kernel refuses the kubelets'
# writes to the machine's sysctls and cgroups. Keep that mapping: the kubelets only ignore failed writes.
set -euo pipefail

# The sandbox's users may not be able to read the checkout, so all that they need is copied here.
work=${ONCEMQ_TEST_KUBERNETES:-/var/cache/oncemq-kubernetes}
state=$work/state
first_id=1000000

# running also checks the mapping, because the process ID in the file may have been reused.
running() { grep -qsw $first_id "/proc/$(cat "$work/init.pid" 2>/dev/null || echo none)/uid_map"; }

run() {
  nsenter --target "$(cat "$work/init.pid")" --user --net --mount --pid --uts --ipc \
    env -i -C "$state" ONCEMQ_TEST_KUBERNETES="$work" HOME="$state" TMPDIR="$state/tmp" \
    KUBECONFIG="$state/kubeconfig" PATH="$work/conda/bin:$work/debian/usr/bin:$work/debian/usr/sbin:/usr/sbin:/usr/bin" \
    "$@"
}

start() {
  local parent init=
  stop
  rm -rf --one-file-system "$state"
  install -d -o $first_id -g $first_id "$state" "$state/tmp"
  setsid unshare --user --net --mount --pid --uts --ipc --mount-proc --kill-child \
    "$work/debian/usr/bin/catatonit" -P </dev/null >/dev/null 2>&1 &
  parent=$!
  until [ -n "$init" ]; do
    sleep 0.2
    init=$(tr -d ' ' <"/proc/$parent/task/$parent/children")
  done
  echo "0 $first_id 70000" >"/proc/$init/uid_map"
  echo "0 $first_id 70000" >"/proc/$init/gid_map"
  echo "$init" >"$work/init.pid"
}

# stop kills the sandbox's first process, and with it all others. The logs stay until the next start.
stop() {
  if running; then kill -KILL "$(cat "$work/init.pid")"; fi
  while running; do sleep 0.2; done
  rm -f "$work/init.pid"
}

case ${1:-} in
  start | running | stop | run) "$@" ;;
  *) echo "usage: $0 start | running | stop | run COMMAND..." >&2; exit 2 ;;
esac

#!/usr/bin/env bash
# Measures a load of docs/operations/sizing.md on three nodes on this machine, by CPU time, memory and bytes.
# Usage: run.sh RATE BODY_BYTES BACKLOG MEMORY. It runs the oncemq in PATH, on ports from 27101.
set -euo pipefail
rate=$1 size=$2 backlog=$3 memory=$4
work=$(mktemp -d)
pids=()
trap 'kill "${pids[@]}"; wait; rm -rf "$work"' EXIT
unset GOGC
for n in 1 2 3; do
	oncemq serve --dev --node $n --data "$work/$n" --memory "$memory" --listen 127.0.0.1:2710$n \
		--admin 127.0.0.1:2711$n --peers 1=127.0.0.1:27121,2=127.0.0.1:27122,3=127.0.0.1:27123 >"$work/$n.log" 2>&1 &
	pids+=($!)
done
export ONCEMQ_ADMIN=127.0.0.1:27111
oncemq check cluster --wait 2m
oncemq cluster transfer 1

bench() { oncemq bench "$@" --urls amqp://127.0.0.1:27101 --size "$size" >/dev/null; }
field() { oncemq queue info bench -o yaml | sed -n "s/^$1: //p"; }
micros() { awk -v hz="$(getconf CLK_TCK)" '{printf "%.0f", ($14 + $15) * 1e6 / hz}' "/proc/${pids[0]}/stat"; }

before=$(micros)
bench e2e --rate "$rate" --duration 10s
used=$(($(micros) - before))
echo "leader: $((used / $(field stored))) µs of CPU for each of $(field stored) messages, sent and consumed"

while (($(field depth) < backlog)); do bench send --outstanding 2048 --duration 500ms; done
echo "backlog: $(field depth) messages, $(($(field bytes) >> 20)) MiB; $(oncemq top --once | grep -o 'state [^ ]*')"
for n in 1 2 3; do
	peak=$(awk '/^VmHWM/ {print int($2 / 1024)}' "/proc/${pids[n - 1]}/status")
	echo "node $n: $peak MiB of memory at the peak, $(du -sm "$work/$n" | cut -f1) MiB of disk"
done

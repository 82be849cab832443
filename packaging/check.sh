#!/bin/bash
# Checks what "make dist" has made, and the files beside this one, as far as that goes without systemd, containers and Kubernetes.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
have() { command -v "$1" >/dev/null || { echo "$1: skipped, it isn't here"; return 1; }; }

dpkg-deb --extract dist/*.deb "$work"
oncemq=$work/usr/bin/oncemq
test -s "$work/usr/share/man/man1/oncemq-queue-why.1.gz"
grep -q go.etcd.io/raft dist/oncemq.cdx.json
"$oncemq" config check -c "$work/etc/oncemq/oncemq.yaml"

if [ "$(id -u)" = 0 ]; then # as in the image: no library, no /tmp, no /proc, not root
	install -d -o 65532 "$work/data"
	chmod 755 "$work"
	ONCEMQ_DATA=/data unshare --net --pid --fork --kill-child sh -ec 'ip link set lo up
		run="chroot --userspec 65532:65532 $0 /usr/bin/oncemq"
		$run serve --log-level error &
		$run check probe --wait 1m
		$run report - >$0/report.zip
		$run backup create - --keep-free 0 >$0/backup 2>$0/backup.log
		$run backup verify - <$0/backup' "$work"
	python3 -m zipfile --test "$work/report.zip"
	if grep warning "$work/backup.log" || compgen -G "$work/data/.oncemq-verify-*"; then exit 1; fi
fi

if have systemd-analyze; then
	sed "s#/usr/bin/oncemq#$oncemq#" packaging/oncemq.service > "$work/oncemq.service"
	said=$(systemd-analyze verify --man=no "$work/oncemq.service" 2>&1)
	if grep oncemq.service <<<"$said"; then exit 1; fi
	systemd-analyze security --offline=yes --threshold=20 "$work/oncemq.service" | tail -n 1
fi

# settings reads a rendered file: each of its variables has to be a setting.
settings() { grep -o 'ONCEMQ_[A-Z_]*' | sort -u | cut -d_ -f2- | tr 'A-Z_' 'a-z-' | sed 's/.*/--set &=x/' | xargs "$oncemq" config show >/dev/null; }
if have docker-compose; then
	docker-compose -f packaging/compose.yaml config | settings
	echo "compose.yaml is valid"
fi
if have helm; then
	bash packaging/check-chart.sh "$oncemq"
fi

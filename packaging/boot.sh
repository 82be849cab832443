#!/usr/bin/env bash
# Installs the package from dist/ in a fresh Debian with its own systemd and no network, and follows README.md there.
# Run it as root, through `make test-systemd`.
set -euo pipefail
command -v mmdebstrap systemd-nspawn | wc -l | grep -q 2 || test/harness/apt/apt.sh install mmdebstrap systemd-container
root=$(mktemp -d)
trap 'rm -rf --one-file-system "$root"' EXIT
chmod 755 "$root"
mmdebstrap --quiet --variant=essential --include=systemd,dbus,adduser bookworm "$root" $(ls /etc/apt/sources.list /etc/apt/sources.list.d/debian.sources 2>/dev/null)
cp dist/oncemq_*_"$(dpkg --print-architecture)".deb "$root/oncemq.deb"
cat >"$root/trial" <<'END'
exec >/trial.log 2>&1
trap 'test -e /passed || journalctl -u oncemq -u oncemq-backup -n 30' EXIT
set -ex
dpkg -i /oncemq.deb
systemctl enable --now oncemq
oncemq check ready --wait 30s
oncemq check probe
oncemq queue create orders
oncemq msg send orders pears
grep -E '^(Uid|Seccomp|NoNewPrivs):' /proc/$(systemctl show -P MainPID oncemq)/status
systemctl reload oncemq
echo 'lissen: x' >>/etc/oncemq/oncemq.yaml
systemctl reload oncemq && exit 1
sed -i '$d' /etc/oncemq/oncemq.yaml
kill -9 $(systemctl show -P MainPID oncemq)
oncemq check ready --wait 30s
test $(systemctl show -P NRestarts oncemq) = 1
kill -ABRT $(systemctl show -P MainPID oncemq)
timeout 60 sh -c 'until test $(systemctl show -P NRestarts oncemq) = 2; do sleep 0.2; done'
oncemq check ready --wait 30s
oncemq msg browse orders | grep pears
test "$(systemctl is-enabled oncemq-backup.timer)" = disabled
systemctl start oncemq-backup && exit 1
echo BACKUP_DIR=/var/tmp >>/etc/oncemq/backup.env
systemctl start oncemq-backup && exit 1
systemctl reset-failed oncemq-backup
install -d -o oncemq '/srv/mq backups'
printf 'BACKUP_DIR=/srv/mq backups\nBACKUP_KEEP=2\nBACKUP_OPTIONS=--rate 0\n' >>/etc/oncemq/backup.env
for _ in 1 2 3; do systemctl start oncemq-backup; done
test "$(ls '/srv/mq backups' | wc -l)" = 2
oncemq check production | grep 'OK backup'
# The timer makes up for a run that it has missed. The oldest backup goes only once the new one is there.
oldest=$(ls '/srv/mq backups'/* | head -n 1)
mkdir -p /var/lib/systemd/timers /etc/systemd/system/oncemq-backup.timer.d
touch -d '2 days ago' /var/lib/systemd/timers/stamp-oncemq-backup.timer
printf '[Timer]\nRandomizedDelaySec=0\nAccuracySec=1s\n' >/etc/systemd/system/oncemq-backup.timer.d/now.conf
systemctl enable --now oncemq-backup.timer
timeout 90 sh -c 'while test -e "$0"; do sleep 0.2; done' "$oldest"
test "$(ls '/srv/mq backups' | wc -l)" = 2
systemctl stop oncemq
test $(systemctl show -P Result oncemq) = success
find /var/lib/oncemq -mindepth 1 -delete
runuser -u oncemq -- oncemq backup restore - --data /var/lib/oncemq <"$(ls '/srv/mq backups'/* | tail -n 1)"
runuser -u oncemq -- oncemq cluster init
systemctl start oncemq
oncemq msg browse orders | grep pears
dpkg --purge oncemq
systemctl is-active oncemq-backup.timer && exit 1
test -n "$(ls /var/lib/oncemq)"
touch /passed
END
printf '[Unit]\nSuccessAction=poweroff\nFailureAction=poweroff\n[Service]\nExecStart=/bin/sh /trial\n' >"$root/etc/systemd/system/trial.service"
timeout 300 systemd-nspawn -q -D "$root" -M oncemq-trial --private-network --register=no --keep-unit --link-journal=no --console=passive -b systemd.unit=trial.service
cat "$root/trial.log"
test -e "$root/passed"

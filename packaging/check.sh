#!/bin/bash
# Checks what "make dist" has made, and the files beside this one, as far as that goes without systemd, containers and Kubernetes.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
have() { command -v "$1" >/dev/null || { echo "$1: skipped, it isn't here"; return 1; }; }

arch=$(go env GOHOSTARCH)
version=${VERSION:-$(cat packaging/VERSION)}
version=${version#v}
binary=dist/oncemq_${version}_linux_$arch
(cd dist && diff <(sort SHA256SUMS) <(sha256sum oncemq* | sort))
"$binary" version | grep -F "oncemq v$version "
for entry in oncemq-jms{,-javax}/OncemqConnectionFactory oncemq-junit/OncemqCluster oncemq-spring-boot-starter/Inbox; do
	jar=${entry%/*} class=${entry#*/}
	python3 -m zipfile --list "dist/$jar-$version.jar" | grep "$class.class" >/dev/null
	python3 -m zipfile --list "dist/$jar-$version-sources.jar" | grep "$class.java" >/dev/null
done

dpkg-deb --extract dist/*_"$arch".deb "$work"
oncemq=$work/usr/bin/oncemq
test -s "$work/usr/share/man/man1/oncemq-queue-why.1.gz"
cmp "$binary" "$oncemq"
grep -q go.etcd.io/raft "$binary.cdx.json"
"$oncemq" config check -c "$work/etc/oncemq/oncemq.yaml"

# blob prints the file of the image that its manifest.json names under a key.
blob() {
	local path
	path=$(tar -xOf "$binary.image.tar" manifest.json | grep -oP "\"$1\":\[?\"\K[^\"]+")
	tar -xOf "$binary.image.tar" "$path"
}
image=$work/image
install -d "$image"
blob Layers | tar -xz -C "$image"
cmp "$binary" "$image/usr/bin/oncemq"
blob Config | grep -F '"Healthcheck":{"Test":["CMD","oncemq","check","ready"]' >/dev/null

# in_image runs a script in which $run is the image's entry point: no library, no /tmp, no /proc, not root, and only
# /data can be written. It has a network of its own, in which 192.0.2.1 stands for the container's address.
in_image() {
	find "$image/data" -mindepth 1 -delete
	work=$work run="env ONCEMQ_DATA=/data chroot --userspec 65532:65532 $image /usr/bin/oncemq" \
		unshare --net --pid --mount-proc --kill-child sh -ec "ip link set lo up; ip addr add 192.0.2.1/32 dev lo; $1"
}
# shellcheck disable=SC2016 # the inner shell expands the scripts
if [ "$(id -u)" = 0 ]; then
	in_image '$run serve --log-level error &
		$run check probe --wait 1m
		$run report - >$work/report.zip
		$run backup create - --keep-free 0 >$work/backup 2>$work/backup.log
		$run backup verify - <$work/backup'
	python3 -m zipfile --test "$work/report.zip"
	if grep warning "$work/backup.log" || compgen -G "$image/data/.oncemq-verify-*"; then exit 1; fi

	in_image 'export ONCEMQ_INSECURE_DEV=true
		$run serve 2>$work/dev.log &
		$run check ready --wait 1m
		$run queue create orders
		$run msg send orders pears
		$run msg export orders - >$work/orders
		$run msg import orders - --url amqp://192.0.2.1:5672 <$work/orders
		curl -fsS --noproxy "*" -o /dev/null -H "Host: localhost:18161" http://192.0.2.1:8161/api/v1/queues'
	grep -q 'INSECURE THROWAWAY NODE' "$work/dev.log"

	# A node sets the timer slack of all its threads, which a binary with cgo could not do.
	slack=$(in_image '$run serve --log-level error >&2 &
		$run check ready --wait 1m >&2
		for thread in $(ls /proc/$!/task); do cat /proc/$thread/timerslack_ns; done' | sort -u)
	[ "$slack" = 300000 ] || { echo "the threads' timer slack is $slack ns, want 300000"; exit 1; }
fi

if have systemd-analyze; then
	for unit in oncemq.service oncemq-backup.service oncemq-backup.timer; do
		sed "s#/usr/bin/oncemq#$oncemq#" "$work/lib/systemd/system/$unit" > "$work/$unit"
		said=$(systemd-analyze verify --man=no "$work/$unit" 2>&1)
		if grep "$unit" <<<"$said"; then exit 1; fi
	done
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

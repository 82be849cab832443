#!/usr/bin/env bash
# Runs the README's "make demo", "make test" and "make test-all" in a new clone of HEAD, with an empty home.
#
#   run.sh host     with this machine's programs
#   run.sh debian   in a minimal Debian 12 that has only Go, make and CA certificates; needs root
#
# Only the settings for proxies, registries and certificates are passed on. GOCACHE is too, if it is set: it saves
# time, and compiled objects cannot hide a missing download.
# The run's directory is kept after a failure, or with KEEP=1. To run another command in it:
#
#   run.sh host|debian DIRECTORY COMMAND...
set -euo pipefail
self=$(realpath "$0")
checkout=$(realpath "$(dirname "$self")/../../..")
go=${GO:-go}

# copy_present copies those of the paths $3... that exist below the directory $1 to the same places below $2.
copy_present() {
	local path
	for path in "${@:3}"; do
		if [ -e "$1/$path" ]; then
			(cd "$1" && cp -RL --parents "$path" "$2")
		fi
	done
}

create_debian() {
	command -v debootstrap >/dev/null || "$checkout/test/harness/apt/apt.sh" install debootstrap debian-archive-keyring
	echo "Installing a minimal Debian in $dir"
	# The package ca-certificates adds these to its bundle when it is installed.
	copy_present / "$dir" usr/local/share/ca-certificates
	unshare --mount --pid --kill-child debootstrap --variant=minbase --include=make,ca-certificates \
		bookworm "$dir" ${DEBIAN_MIRROR:+"$DEBIAN_MIRROR"} | tail -n 5
	copy_present / "$dir" etc/hosts etc/pip.conf etc/npmrc
	apt-config dump | sed -nE '/^Acquire::(https?::|Check-)/p' >"$dir/etc/apt/apt.conf.d/99host"
	# The network is the host's, so packages must not start their servers.
	printf '#!/bin/sh\nexit 101\n' >"$dir/usr/sbin/policy-rc.d"
	chmod +x "$dir/usr/sbin/policy-rc.d"
	cp -RL "$("$go" env GOROOT)" "$dir/usr/local/go"
}

create_home() {
	install -d -m 700 "$dir/root"
	copy_present "$HOME" "$dir/root" .npmrc .config/pip/pip.conf .m2/settings.xml
	# Java ignores HOME, so Maven would find the repository in the real home.
	# shellcheck disable=SC2016 # mvn expands these
	echo 'MAVEN_OPTS="$MAVEN_OPTS -Duser.home=$HOME"' >"$dir/root/.mavenrc"
	git clone --quiet --no-local "$checkout" "$dir/root/oncemq"
}

# passed_on prints the variables that the new user gets, as one NAME=VALUE on each line.
passed_on() {
	local name
	for name in GOPROXY GOSUMDB GONOSUMDB; do
		echo "$name=$("$go" env "$name")"
	done
	for name in {http,https,no}_proxy {HTTP,HTTPS,NO}_PROXY PIP_INDEX_URL PIP_CERT npm_config_registry \
		NODE_EXTRA_CA_CERTS SSL_CERT_FILE GOCACHE; do
		[ -z "${!name:-}" ] || echo "$name=${!name}"
	done
}

# enter_debian makes $1 the root directory, and runs the command $2... there. It must run in a mount namespace of its
# own. No mount is visible outside it, so deleting the directory cannot reach the host's files.
enter_debian() {
	mount --bind "$1" "$1"
	cd "$1"
	mount -t proc proc proc
	mount --rbind /dev dev
	mount --rbind /sys sys
	if [ -n "${GOCACHE:-}" ]; then
		mkdir -p "$GOCACHE" "./$GOCACHE"
		mount --bind "$GOCACHE" "./$GOCACHE"
	fi
	# Some tests create user namespaces, which the kernel refuses after a chroot.
	pivot_root . mnt
	umount --lazy /mnt
	# This shell remains process 1, to collect the orphans that tests leave.
	"${@:2}" &
	trap 'exit 130' INT TERM
	wait $!
}

# as_new_user runs a command in the clone.
as_new_user() {
	local variables
	mapfile -t variables < <(passed_on)
	if [ "$machine" = host ]; then
		env -i -C "$dir/root/oncemq" "${variables[@]}" HOME="$dir/root" PATH="$PATH" "$@"
		return
	fi
	unshare --mount --propagation private --pid --kill-child \
		bash -ec "$(declare -f enter_debian); enter_debian \"\$@\"" bash "$dir" \
		env -i --default-signal -C /root/oncemq "${variables[@]}" HOME=/root PATH=/usr/local/go/bin:/usr/sbin:/usr/bin "$@"
}

finish() {
	if [ $? != 0 ] || [ -n "${KEEP:-}" ]; then
		echo "Kept $dir. To run a command there: $self $machine $dir COMMAND..."
		return
	fi
	chmod -R u+w "$dir/root" # Go makes its modules read-only
	rm -rf --one-file-system "$dir"
}

machine=${1:-}
if [[ ! $machine =~ ^(host|debian)$ || $# = 2 ]]; then
	sed -n 2,11p "$self" >&2
	exit 2
fi
if [ "$machine" = debian ] && [ "$(id -u)" != 0 ]; then
	echo "Only root can install and enter the minimal Debian." >&2
	exit 2
fi
if [ $# -gt 2 ]; then
	dir=$(realpath -e "$2")
	as_new_user "${@:3}"
	exit
fi

dir=$(mktemp -d "${TMPDIR:-/var/tmp}/oncemq-new.XXXXXX")
trap finish EXIT
chmod 755 "$dir" # some tests run programs as other users
[ "$machine" = host ] || create_debian
create_home
as_new_user make demo
as_new_user make test
as_new_user make test-all

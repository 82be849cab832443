#!/bin/sh
# Gets Debian packages, and waits while another program uses apt, as one often does on a new machine.
#
#   apt.sh install PACKAGE...    install them, without those that they only recommend
#   apt.sh download PACKAGE...   save their files in the working directory
set -eu
export LC_ALL=C DEBIAN_FRONTEND=noninteractive
errors=$(mktemp)
trap 'rm -f "$errors"' EXIT
give_up=$(($(date +%s) + 3600))

# patiently runs apt-get until it gets its locks. apt's own DPkg::Lock::Timeout covers only dpkg's lock, and not those
# of the package lists and the downloads.
patiently() {
	told=
	until apt-get -qq "$@" 2>"$errors"; do
		if ! grep -q 'Could not get lock' "$errors" || [ "$(date +%s)" -gt "$give_up" ]; then
			cat "$errors" >&2
			return 1
		fi
		[ -n "$told" ] || echo "Waiting for another program to finish with apt. $(grep -m 1 'Could not get lock' "$errors")"
		told=yes
		sleep 1
	done
}

case ${1:-} in
install)
	patiently update
	patiently -y --no-install-recommends "$@"
	;;
download)
	# Only root can update the lists, so the present ones are tried first.
	apt-get -qq "$@" 2>/dev/null || { patiently update && patiently "$@"; }
	;;
*)
	sed -n 2,5p "$0" >&2
	exit 2
	;;
esac

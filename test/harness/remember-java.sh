#!/bin/sh
# Runs a Maven build, or copies its results from the user's cache if a checkout has built the same sources before.
# A fresh clone would otherwise spend minutes on jars that have not changed. The cache keeps the last build of each name.
#
#   remember-java.sh NAME 'FOLDER...' COMMAND
#
# Run it in the root of the checkout. The folders are all that the shell command writes.
set -eu
cache=${XDG_CACHE_HOME:-$HOME/.cache}/oncemq/java/$(echo "$1" | tr / -)
sources=$({
	echo "$2 $3"
	readlink -f "$(command -v javac)" "$(command -v mvn)"
	find jms test/harness/jms examples/spring* examples/shop/mailer -name target -prune -o -type f ! -name '*.md' -print0 |
		LC_ALL=C sort -z | xargs -0 sha256sum
} | sha256sum | cut -c 1-32)

# shellcheck disable=SC2086 # one word for each folder
if [ -e "$cache/$sources.tar" ]; then
	rm -rf $2
	tar -xPmf "$cache/$sources.tar"
else
	echo "$3"
	sh -ec "$3"
	rm -rf "$cache"
	# Without the cache, the next build only takes longer.
	{ mkdir -p "$cache" && tar -cPf "$cache/$$" $2 && mv "$cache/$$" "$cache/$sources.tar"; } || true
fi

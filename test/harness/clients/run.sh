#!/usr/bin/env bash
# Runs a Java program of this directory with a stock JMS client from clients.txt.
#
#   test/harness/clients/run.sh CLIENT [JVM-OPTION...] CLASS [ARGUMENT...]
#   test/harness/clients/run.sh CLIENT --classpath
#
# The sources are written for jakarta.jms. They are compiled when they have changed, and rewritten first for a client
# of javax.jms. src/*.java serves all clients. src/FAMILY/*.java may also use the classes of that family's client.
# CLASSPATH is added to the class path. The JVM replaces this process, so signals reach it.
set -euo pipefail
[ $# -ge 2 ] || { sed -n 2,5p "$0" >&2; exit 2; }
here=$(cd "$(dirname "$0")" && pwd)
cache=$(cd "$here/../../.." && pwd)/.cache/clients
programs=${cache%/*}/client-programs
client=$1
shift
api=$(awk -v name="$client" '$1 == name && $2 != "library" {print $2}' "$here/clients.txt")
[ -n "$api" ] || { echo "$client is not a client in $here/clients.txt" >&2; exit 2; }
[ -d "$cache/$client" ] || { echo "$client is not installed: run \"make setup-clients\"" >&2; exit 2; }
quick=(-XX:TieredStopAtLevel=1 -XX:+UseSerialGC)
[ -n "${ONCEMQ_LONG:-}" ] || quick+=(-XX:+UnlockDiagnosticVMOptions -XX:-BytecodeVerificationRemote)

# compile builds the sources in the directory $1 into $programs/$2 with the class path $3, unless that is up to date.
compile() {
  local out=$programs/$2 sum
  compgen -G "$1/*.java" >/dev/null || return 0
  sum=$(cat "$here"/src/*.java "$1"/*.java | cksum)
  [ "$(cat "$out/sum" 2>/dev/null)" != "$sum" ] || return 0
  rm -rf "$out/src"
  mkdir -p "$out/src"
  cp "$1"/*.java "$out/src"
  sed -i "s/jakarta\.jms/$api.jms/g" "$out"/src/*.java
  javac "${quick[@]/#/-J}" -encoding UTF-8 -proc:none -cp "$3" -d "$out" "$out"/src/*.java >&2
  echo "$sum" >"$out/sum"
}

classpath="$programs/$client:$programs/$api:$cache/$client/*:$cache/jta/*${CLASSPATH:+:$CLASSPATH}"
# This client has the API of JMS 1.1, and the shared programs also name types of 2.0.
[ "$client" != activemq-5.15.16 ] || classpath="$classpath:$cache/$api/*"
mkdir -p "$programs"
{
  flock 9
  compile "$here/src" "$api" "$cache/$api/*:$cache/jta/*"
  compile "$here/src/${client%%-*}" "$client" "$classpath"
} 9>"$programs/lock"

if [ "$1" = --classpath ]; then
  echo "$classpath"
  exit
fi
exec java "${quick[@]}" -Xmx512m -Dclient="$client" -cp "$classpath" "$@"

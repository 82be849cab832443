#!/usr/bin/env bash
# Runs the Joram JMS tests through a stock client from clients.txt.
#
#   test/harness/clients/joram.sh SUITES CLIENT HOST PORT [USER PASSWORD]
#
# SUITES is the folder that has joram.sh, whose runner this script uses. ONLY=text selects tests by name.
# joram/known-FAMILY.txt lists the tests that a client fails without asking the broker. They count as skipped.
set -euo pipefail
[ $# -ge 4 ] || { sed -n 2,7p "$0" >&2; exit 2; }
here=$(cd "$(dirname "$0")" && pwd)
cache=$(cd "$here/../../.." && pwd)/.cache/clients
runner=$1/joram/src/Run.java
client=$2
work=$here/target/joram/$client
mkdir -p "$work"

# The tests are compiled for javax.jms, so a client of jakarta.jms gets a converted copy.
tests=$(echo "$cache"/joram/joram-jms-tests-*.jar)
if grep -qE "^$client +jakarta" "$here/clients.txt"; then
  if [ ! -f "$work/jakarta.jar" ]; then
    java -jar "$cache"/migration/*.jar -logLevel=SEVERE -profile=EE "$tests" "$work/converted.jar"
    mv "$work/converted.jar" "$work/jakarta.jar"
  fi
  tests=$work/jakarta.jar
fi

export CLASSPATH="$work:$tests:$cache/joram/*"
classpath=$("$here/run.sh" "$client" --classpath)
if [ "$here/joram/JoramAdmin.java" -nt "$work/JoramAdmin.class" ] || [ "$runner" -nt "$work/Run.class" ]; then
  javac -J-XX:TieredStopAtLevel=1 -proc:none -cp "$classpath" -d "$work" "$here/joram/JoramAdmin.java" "$runner"
fi
echo jms.provider.admin.class=JoramAdmin >"$work/provider.properties"
echo "timeout=${TIMEOUT_MS:-10000}" >"$work/test.properties"

known=$here/joram/known-${client%%-*}.txt
[ -f "$known" ] || known=
timeout "${LIMIT_S:-900}" "$here/run.sh" "$client" -Daddress="$3:$4" ${5:+"-Duser=$5" "-Dpassword=${6:-}"} \
  Run "$known" "${ONLY:-}"

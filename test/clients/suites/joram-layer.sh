#!/bin/sh
# Runs the Joram JMS tests through the javax.jms layer: joram-layer.sh SUITES HOST PORT.
# SUITES is the folder that has joram.sh. This script uses its runner, with our JNDI factory in place of Qpid's.
set -eu
suite=$1/joram
root=$(cd "$(dirname "$0")/../../.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

make -s -C "$root" build-jms
mvn -q -B -f "$suite/pom.xml" dependency:build-classpath -Dmdep.outputFile="$work/classpath"
classpath=$work:$root/jms/javax/target/oncemq-jms-javax.jar:$(cat "$work/classpath")

ours=io.github.oncemq.jms.OncemqInitialContextFactory
sed "s/org\.apache\.qpid\.jms\.jndi\.JmsInitialContextFactory/$ours/" "$suite/src/BrokerAdmin.java" >"$work/BrokerAdmin.java"
grep -q "$ours" "$work/BrokerAdmin.java" || { echo "BrokerAdmin.java no longer names Qpid's JNDI factory"; exit 1; }
javac -nowarn -cp "$classpath" -d "$work" "$work/BrokerAdmin.java" "$suite/src/Run.java"
echo jms.provider.admin.class=BrokerAdmin >"$work/provider.properties"
echo timeout=10000 >"$work/test.properties"

timeout 900 java -Dsuite.uri="failover:(amqp://$2:$3)" -cp "$classpath" Run "" "${ONLY:-}"

#!/bin/sh
# install.sh DIR: fetches the other brokers from Maven Central, the Go proxy and conda-forge.
set -eu
artemis=2.44.0 kafka=4.1.0 rabbit=4.2.5 nats=2.15.3
command -v micromamba >/dev/null || { echo "RabbitMQ comes from conda-forge: install micromamba first" >&2; exit 1; }
mkdir -p "$1/artemis" "$1/kafka"
dpkg -s libaio1 >/dev/null 2>&1 || test/harness/apt/apt.sh install libaio1
cd "$1"
fetch() { mvn -q -B dependency:copy -Dartifact="$1" -DoutputDirectory=.; }

fetch "org.apache.activemq:apache-artemis:$artemis:tar.gz:bin"
tar -xzf "apache-artemis-$artemis-bin.tar.gz" -C artemis --strip-components 1

cat >kafka/pom.xml <<END
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>io.github.oncemq</groupId><artifactId>kafka-peer</artifactId><version>0</version>
  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>$kafka</version>
    </dependency>
  </dependencies>
</project>
END
mvn -q -B -f kafka/pom.xml dependency:copy-dependencies -DoutputDirectory=lib -DincludeScope=runtime

rm -rf rabbit
micromamba create -q -y -p "$PWD/rabbit" -c conda-forge "rabbitmq-server=$rabbit"
GOBIN=$PWD go install "github.com/nats-io/nats-server/v2@v$nats"
echo "ActiveMQ Artemis $artemis, RabbitMQ $rabbit, NATS $nats and Kafka $kafka" >versions
